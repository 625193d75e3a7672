# SPDX-License-Identifier: GPL-2.0
"""MkDocs hooks for `make site`.

The pages are written to be read in the source tree, where they link to man pages and to files
outside docs/. These hooks add such files to the site, take the navigation from docs/index.md, and
check every link and anchor of the result. MkDocs runs in strict mode, so any warning is fatal.
"""
import logging
import os
import re
import subprocess
import tempfile
from pathlib import Path
from urllib.parse import unquote, urlsplit

ROOT = Path(__file__).resolve().parents[1]
DOCS = ROOT / "docs"
LINK = re.compile(r"(?<=\]\()([^):#\s]+)(?=[#)])")
IMAGES = (".png", ".svg")
SOURCES = tempfile.TemporaryDirectory(prefix="dfw-site.")
log = logging.getLogger("mkdocs.dfw")


def site_path(source):
    """Returns the path of a file or directory of the source tree within the site."""
    if source.is_relative_to(DOCS):
        path = source.relative_to(DOCS)
    else:
        path = "source" / Path(*(part.lstrip(".") for part in source.relative_to(ROOT).parts))
    if path.suffix in (".md", *IMAGES):
        return path
    if source.parent == DOCS / "man":
        return path.with_name(path.name + ".md")
    return path.with_name(path.name + ".txt")


def man_page(source):
    """Converts a man page to HTML, with Markdown headings for the contents and the search index."""
    html = subprocess.check_output(["mandoc", "-Thtml", "-Ofragment", source], text=True)
    html = html.partition('<div class="manual-text">')[2].rpartition("</div>")[0]
    html = re.sub(r"</?(section|a)\b[^>]*>", "", html)
    # Python-Markdown takes quadratic time in the number of lines of raw HTML.
    html = re.sub(r"(?s)<pre>.*?</pre>", lambda pre: pre[0].replace("\n", "<br>"), html)
    html = html.replace("\n", " ")

    def heading(match):
        return f"</div>\n\n#{'#' * int(match[1])} {' '.join(match[2].split())}\n\n<div>"

    html = re.sub(r"<h([12])\b[^>]*>(.*?)</h\1>", heading, html, flags=re.S)
    return f"# {source.stem}({source.suffix[1:]})\n\n<div>{html}</div>\n"


def indent_lists(text):
    """Python-Markdown requires four spaces in a numbered item, where CommonMark has three."""
    return re.sub(r"(?m)^\d\. .*\n(?:   .*\n|\n)*",
                  lambda item: item[0].replace("\n   ", "\n    "), text)


def copy_page(source, copied):
    """Copies a file to the site's sources, followed by all files that it links to."""
    if source in copied:
        return
    copied.add(source)
    page = SOURCES.name / site_path(source)
    page.parent.mkdir(parents=True, exist_ok=True)
    name = source.relative_to(ROOT)

    def follow(link):
        target = (source.parent / link[0]).resolve()
        if (target / "README.md").exists():
            target /= "README.md"
        if not target.exists():
            log.warning("%s: broken link to %s", name, link[0])
            return link[0]
        copy_page(target, copied)
        return os.path.relpath(SOURCES.name / site_path(target), page.parent)

    if source.suffix == ".md":
        page.write_text(indent_lists(LINK.sub(follow, source.read_text())))
    elif source.parent == DOCS / "man":
        page.write_text(man_page(source))
    elif source.is_dir():
        page.write_text(f"See {name}/ in the source tree.\n")
    else:
        page.write_bytes(source.read_bytes())


def on_config(config):
    copy_page(DOCS / "index.md", set())
    config["docs_dir"] = SOURCES.name
    config["nav"] = [{"Contents": "index.md"}]
    unlisted = {*DOCS.rglob("*.md"), *DOCS.glob("man/*")} - {DOCS / "index.md"}
    for section in (DOCS / "index.md").read_text().split("\n## ")[1:]:
        entries = []
        for title, link in re.findall(r"(?m)^- \[(.*?)\]\((.*?)\)", section):
            source = (DOCS / link).resolve()
            unlisted.discard(source)
            entries.append({title: str(site_path(source))})
        config["nav"].append({section.partition("\n")[0]: entries})
    for page in sorted(unlisted):
        log.warning("%s is not listed in docs/index.md", page.relative_to(ROOT))
    return config


def on_post_build(config):
    """Checks anchors, scripts and images, which MkDocs 1.4 does not."""
    site = Path(config["site_dir"]).resolve()
    pages = {page: page.read_text() for page in site.rglob("*.html") if page.name != "404.html"}
    for page, html in pages.items():
        for link in set(re.findall(r'<\w+ [^<>]*?\b(?:href|src)="([^"]*)"', html)):
            url = urlsplit(unquote(link))
            if url.scheme:
                continue
            target = Path(os.path.normpath(page.parent / (url.path or page.name)))
            lacks_anchor = url.fragment and f'id="{url.fragment}"' not in pages.get(target, "")
            if lacks_anchor or not target.exists():
                log.warning("%s: broken link to %s", page.relative_to(site), link)
