/** Interrupts the restore of a VM backup at each step. */

import { readFileSync } from 'node:fs';
import { MIB } from '@quorate/core/units';
import { describe, expect, it } from 'vitest';
import { sendSignal } from '../harness/processes';
import { hasQemu } from '../harness/vm-processes';
import { POLL, SERVICES, useBackupFaults } from './backup-faults';

describe.runIf(hasQemu())('a restore', { timeout: 240_000 }, () => {
  const drill = useBackupFaults('restore-faults', 198);

  it('does not pass VM data through the replica, and neither does a backup', async () => {
    await drill.writeInGuest(30);
    // `rchar` counts the bytes that a process has read from files and sockets.
    const readBytes = (pid: number | null) => Number(/rchar: (\d+)/.exec(readFileSync(`/proc/${pid}/io`, 'utf8'))?.[1]);
    const before = {
      replica: readBytes(drill.replica().pid()),
      destination: readBytes(drill.destination().agent().pid),
    };
    await drill.finishBackup(await drill.startBackup());
    expect(readBytes(drill.destination().agent().pid) - before.destination).toBeGreaterThan(30 * MIB);
    await drill.finishRestore(await drill.startRestore());
    const replicaBytes = readBytes(drill.replica().pid()) - before.replica;
    process.stderr.write(`The replica read ${replicaBytes} bytes while 30 MiB was backed up and restored.\n`);
    expect(replicaBytes).toBeLessThan(3 * MIB);
  });

  it.each(['restoring', 'restored'])('finishes if the daemon dies at the step %s', async (point) => {
    await drill.finishRestore(await drill.crashDaemonAt(point, drill.startRestore));
    await drill.expectIntactRepository();
  });

  it.each(SERVICES)('finishes if %s is killed while a disk is being written', async (victim) => {
    const [, id] = await Promise.all([drill.waitForChild(drill.source(), 'qemu-nbd'), drill.startRestore()]);
    await drill.crash(victim);
    await drill.finishRestore(id);
    await drill.expectIntactRepository();
  });

  it('leaves no VM behind and can be repeated if qemu-nbd is killed', async () => {
    const killServer = async () => sendSignal(await drill.waitForChild(drill.source(), 'qemu-nbd'), 'SIGKILL');
    const [, id] = await Promise.all([killServer(), drill.startRestore()]);
    expect(await drill.waitForEnd(id)).toMatchObject({ phase: 'failed' });
    await expect.poll(() => drill.vms().vm('restored').catch(String), POLL).toContain('NOT_FOUND');
    await drill.finishRestore(await drill.startRestore());
    await drill.writeInGuest();
    await drill.expectIntactRepository();
  });
});
