# SPDX-License-Identifier: GPL-2.0
# Rewrites the C23 that sparse cannot read: attributes, the types of enums, constants, and the
# separators of digits.
s/\[\[[a-z_:]+(\([^]]*\))?\]\]//g
s/\b(enum( \w+)?) : [a-z0-9_ ]+ \{/\1 {/
s/^(static )?constexpr (\w+ )+(\w+) = ([^{";]*);/#define \3 (\4)/
s/\b(static )?constexpr\b/static const/
s/([0-9])'([0-9])/\1\2/g
