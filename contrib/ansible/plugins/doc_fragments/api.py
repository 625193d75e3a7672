# SPDX-License-Identifier: GPL-2.0
"""The options that all modules have."""


class ModuleDocFragment:
    DOCUMENTATION = """
options:
  server:
    description: The API's URL, as in https://hv1:9443. The default is DFW_SERVER.
    type: str
    required: true
  token:
    description: The secret from C(dfwctl token add). The default is DFW_TOKEN.
    type: str
  ca_file:
    description: The CA of the server's certificate. The default is DFW_CA, or else the system's.
    type: path
  client_cert:
    description: A client certificate, in place of a token.
    type: path
  client_key:
    description: The key of that certificate.
    type: path
  timeout:
    description: Seconds to wait for an answer.
    type: int
    default: 120
"""
