# SPDX-License-Identifier: GPL-2.0
# Settings for `make site`. The navigation is generated from docs/index.md by tools/mkdocs_hooks.py.
site_name: dfw
site_dir: build/site
strict: true
use_directory_urls: false
theme:
  name: mkdocs
  # Syntax highlighting would load scripts from a CDN.
  highlightjs: false
markdown_extensions:
  - toc:
      permalink: true
hooks:
  - tools/mkdocs_hooks.py
