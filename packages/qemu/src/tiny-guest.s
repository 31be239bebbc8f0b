# A complete guest in one boot sector. It prints a greeting on the serial port and the screen, echoes input from either,
# and powers off on the ACPI power button.
# Capital letters are commands. tiny-guest.ts lists the commands and contains the assembled code of this file.
  .code16
  .set BASE, 0x7c00
  .set SECTOR, 0x8000           # The buffer for disk reads and writes.
  .set UART, 0x3f8
  .set ACPI, 0x600              # The status, enable and control registers, 16 bits each.

start:
  cli
  cld
  xor %ax, %ax
  mov %ax, %ds
  mov %ax, %es
  mov %ax, %ss
  mov $BASE, %sp
  mov %dl, BASE + drive - start
  xor %bp, %bp                  # The counter exists only in this register.

  # Enable the serial interrupt, so that input wakes the CPU from "hlt" immediately.
  movl $BASE + woken - start, 0x0c * 4
  in $0x21, %al
  and $0xef, %al
  out %al, $0x21
  mov $UART + 1, %dx
  mov $1, %al
  out %al, %dx
  mov $(UART + 4) & 0xff, %dl
  mov $0x0b, %al
  out %al, %dx

  mov $0x100, %ax
  call listen
  sti
  mov $BASE + greeting - start, %si
  call print

idle:
  mov $ACPI, %dx
  in %dx, %ax
  test $1, %ah
  jnz off
  mov $UART + 5, %dx
  in %dx, %al
  test $1, %al
  jz 1f
  mov $UART & 0xff, %dl
  in %dx, %al
  jmp typed
1:
  mov $1, %ah
  int $0x16
  jnz 2f
  hlt
  jmp idle
2:
  xor %ah, %ah
  int $0x16

typed:
  push $BASE + idle - start     # The return address for each command.
  cmp $'C', %al
  je count
  cmp $'W', %al
  je write
  cmp $'D', %al
  je read
  cmp $'O', %al
  je off
  cmp $'P', %al
  je panic
  cmp $'I', %al
  je ignore
  cmp $'R', %al
  je reset
  cmp $'\r', %al
  jne put
newline:
  mov $BASE + end_of_line - start, %si
print:
  lodsb
  test %al, %al
  jz 1f
  call put
  jmp print
1:
  ret

reset:
  mov $0xfe, %al
  out %al, $0x64
  ret
off:
  mov $ACPI + 4, %dx
  mov $0x2000, %ax
  out %ax, %dx
  cli
  hlt
panic:
  mov $0x505, %dx
  mov $1, %al
  out %al, %dx
  ret
ignore:
  xor %ax, %ax
  call listen
  mov $BASE + ignoring - start, %si
  jmp print
listen:                         # Enables the ACPI events in %ax.
  mov $ACPI + 2, %dx
  out %ax, %dx
  ret

count:
  inc %bp
  mov %bp, %bx
  mov $BASE + counted - start, %si
  jmp tell
write:
  mov %bp, SECTOR
  mov $0x43, %ah
  jmp 1f
read:
  mov $0x42, %ah
1:
  xor %al, %al
  mov $BASE + packet - start, %si
  movb $1, 2(%si)
  mov BASE + drive - start, %dl
  int $0x13
  mov $BASE + failed - start, %si
  jc print
  mov SECTOR, %bx
  mov $BASE + on_disk - start, %si
tell:                           # Prints the string at %si, then %bx in decimal.
  call print
  mov %bx, %ax
  mov $10, %bx
  call digits
  jmp newline
digits:
  xor %dx, %dx
  div %bx
  push %dx
  test %ax, %ax
  jz 1f
  call digits
1:
  pop %ax
  add $'0', %al

put:
  pusha
  mov %al, %cl
  mov $UART + 5, %dx
1:
  in %dx, %al
  test $0x20, %al
  jz 1b
  mov %cl, %al
  mov $UART & 0xff, %dl
  out %al, %dx
  mov $0x0e, %ah
  mov $7, %bx
  int $0x10
  popa
  ret

woken:
  push %ax
  mov $0x20, %al
  out %al, $0x20
  pop %ax
  iret

packet:                         # The disk address packet for the second sector.
  .byte 16, 0
  .word 1, SECTOR, 0
  .long 1, 0
drive:
  .byte 0
greeting:
  .ascii "Hello from the tiny guest of Quorate.\r\n"
  .ascii "Type, or: C)ount W)rite D)isk R)eset O)ff P)anic I)gnore the button"
end_of_line:
  .asciz "\r\n"
counted:
  .asciz "count "
on_disk:
  .asciz "disk "
failed:
  .asciz "disk error\r\n"
ignoring:
  .asciz "ignoring\r\n"

  .org 510
  .word 0xaa55
