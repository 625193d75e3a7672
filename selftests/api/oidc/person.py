# SPDX-License-Identifier: GPL-2.0
"""person.py NAME URL: submits the forms of the OpenID provider, and prints the last address."""

import html
import re
import ssl
import sys
import urllib.parse
import urllib.request

name, url = sys.argv[1:]
opener = urllib.request.build_opener(
    urllib.request.ProxyHandler({}),
    urllib.request.HTTPCookieProcessor(),
    urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile="both-cas.pem")),
)
data = None
for _ in range(10):
    with opener.open(url, data) as answer:
        url, page = answer.url, answer.read().decode()
    action = re.search(r'<form[^>]* action="([^"]+)"', page)
    if not action:
        break
    fields = dict(re.findall(r'type="hidden" name="(\w+)" value="([^"]*)"', page))
    data = urllib.parse.urlencode({**fields, "login": name, "password": "any"}).encode()
    url = urllib.parse.urljoin(url, html.unescape(action[1]))
print(url)
