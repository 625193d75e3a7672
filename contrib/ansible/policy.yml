# SPDX-License-Identifier: GPL-2.0
# ansible-playbook -e file=$PWD/policy.dfw policy.yml
- name: The policy from a file in git
  hosts: localhost
  gather_facts: false
  tasks:
    - name: Apply it, and wait for all hosts
      dfw.firewall.policy:
        content: "{{ lookup('file', file, rstrip=false) }}"
        comment: by Ansible
      register: applied

    - name: The active flows that it would end
      ansible.builtin.debug:
        msg: "{{ applied.ends }} active flows would end"
      when: applied.ends is defined
