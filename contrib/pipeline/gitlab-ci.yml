# SPDX-License-Identifier: GPL-2.0
# The .gitlab-ci.yml of a repository with the files site.dfw and vports. The runners need dfwctl.
# See docs/how-to/test-policy.md.

# Needs no root, no daemon and no secret.
test:
  stage: test
  script:
    - dfwctl policy fmt --check site.dfw
    - dfwctl policy check site.dfw
    - dfwctl policy lint --exit-code site.dfw --vports vports
    # With --strict, an unproven assertion fails the job, too.
    - dfwctl policy test site.dfw --vports vports

# Runs on an operator host. The apply tests the assertions again, with the real vports and with the
# rules of tenants and followers.
apply:
  stage: deploy
  tags: [dfw-operator]
  resource_group: firewall
  rules:
    - if: $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
  script:
    - sudo dfwctl policy lint --exit-code site.dfw
    - sudo dfwctl policy apply --dry-run site.dfw
    - sudo dfwctl policy apply site.dfw --comment "$CI_COMMIT_SHORT_SHA" --wait
