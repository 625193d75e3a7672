/* SPDX-License-Identifier: GPL-2.0 */
/* Gathers the variables of a program in one section, so that each process can have a copy. The
 * section is made of whole pages, of any machine's size. */
SECTIONS
{
	.data.rel.ro 0 : { *(.data.rel.ro .data.rel.ro.*) }
	/* All processes add to the same counters of `make coverage`. */
	.bss 0 : { *(.bss.__gcov*) }
	statics 0 : ALIGN(65536) {
		statics = .;
		*(.data .data.* .bss .bss.*)
		. = ALIGN(65536);
		statics_end = .;
	}
}
