import { describe, expect, it } from 'vitest';
import { type BootObservation, decideBootVerdict } from './boot-verdict';

const decide = (changes: Partial<BootObservation>) =>
  decideBootVerdict({
    firmware: 'bios',
    status: 'running',
    consoleText: '',
    hasStartedBootSector: true,
    resets: 0,
    writtenBytes: 0,
    elapsedMs: 40_000,
    idleMs: 0,
    sinceOsWriteMs: null,
    ...changes,
  });

describe('decideBootVerdict', () => {
  it.each<[string, Partial<BootObservation>]>([
    ['a silent VM', { idleMs: 39_000 }],
    ['an operating system that has only just written', { sinceOsWriteMs: 1_000 }],
    ['the first reset with UEFI', { firmware: 'uefi', resets: 1 }],
    ['a startup script in the UEFI shell', { firmware: 'uefi', consoleText: 'Shell> ' }],
  ])('keeps watching %s', (_, seen) => expect(decide(seen)).toBeNull());

  it.each<[string, Partial<BootObservation>]>([
    ['login prompt', { consoleText: 'web login: ' }],
    ['wrote 1', { writtenBytes: 2 ** 30, sinceOsWriteMs: 1_000 }],
    ['wrote 4', { writtenBytes: 4 * 2 ** 20, sinceOsWriteMs: 31_000 }],
  ])('passes with "%s"', (message, seen) =>
    expect(decide(seen)).toEqual({ outcome: 'passed', message: expect.stringContaining(message) }),
  );

  it.each<[string, Partial<BootObservation>]>([
    // The protective MBR of a disk for UEFI has a boot signature, so a BIOS runs it.
    ['a VM that stays silent', { idleMs: 121_000 }],
    ['a VM that never gets past its boot loader', { elapsedMs: 901_000, writtenBytes: 1_024 }],
  ])('is inconclusive for %s', (_, seen) => expect(decide(seen)?.outcome).toBe('inconclusive'));

  it.each<[string, Partial<BootObservation>]>([
    ['no bootable disk', { status: 'shutdown', hasStartedBootSector: false }],
    ['no bootable disk', { firmware: 'uefi', consoleText: 'Shell> ', idleMs: 4_000 }],
    [
      'Secure Boot',
      { firmware: 'uefi', consoleText: 'Access Denied\nBdsDxe: No bootable option or device was found.' },
    ],
    ['reset', { firmware: 'uefi', resets: 2 }],
    ['guest-panicked', { status: 'guest-panicked', sinceOsWriteMs: 31_000 }],
  ])('fails with "%s", and does not claim a boot', (message, seen) => {
    expect(decide(seen)).toEqual({ outcome: 'failed', message: expect.stringContaining(message) });
    expect(decide(seen)?.message).not.toContain('booted');
  });
});
