# SPDX-License-Identifier: GPL-2.0
- name: A web server, and the office that may reach it
  hosts: localhost
  gather_facts: false
  tasks:
    - name: The office's addresses
      dfw.firewall.group:
        name: office
        members: [10.20.0.0/16, "2001:db8:20::/48"]
        state: "{{ state | default('present') }}"

    - name: The web server's vport
      dfw.firewall.vport:
        name: web1
        host: "{{ hypervisor | default(omit) }}"
        dev: tap1
        macs: ["02:00:00:00:77:01"]
        ips: [10.77.0.1]
        tags: {app: web}
        state: "{{ state | default('present') }}"
