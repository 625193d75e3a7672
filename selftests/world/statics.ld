/* SPDX-License-Identifier: GPL-2.0 */
/* Gathers the variables of a program in one section, so that each process can have a copy. */
SECTIONS
{
	.data.rel.ro 0 : { *(.data.rel.ro .data.rel.ro.*) }
	statics 0 : { *(.data .data.* .bss .bss.*) }
}
