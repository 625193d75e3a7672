" SPDX-License-Identifier: GPL-2.0
" Detects dfw's policies. `dfwctl --syntax vim` prints their syntax file.
autocmd BufNewFile,BufRead *.dfw setlocal filetype=dfw commentstring=#\ %s
