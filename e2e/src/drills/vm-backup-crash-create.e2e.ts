/** Interrupts a VM backup at each step, and fills its destination. */

import { execFileSync } from 'node:child_process';
import { statfsSync } from 'node:fs';
import { MIB } from '@quorate/core/units';
import { describe, expect, it } from 'vitest';
import * as z from 'zod';
import { hasQemu } from '../harness/vm-processes';
import { combine, SERVICES, useBackupFaults } from './backup-faults';

describe.runIf(hasQemu())('a backup', { timeout: 240_000 }, () => {
  const drill = useBackupFaults('backup-faults', 188);

  it('reports a full destination, which a prune can still free', async ({ skip }) => {
    if (!drill.state.isMounted) skip('mounting a tmpfs requires root');
    const setFreeMib = (mib: number): void => {
      const { blocks, bfree, bsize } = statfsSync(drill.getPoolDir());
      execFileSync('mount', ['-o', `remount,size=${(blocks - bfree) * bsize + mib * MIB}`, drill.getPoolDir()]);
    };
    await drill.writeInGuest(8);
    const expendable = await drill.finishBackup(await drill.startBackup());
    for (const freeMib of [0, 4]) {
      setFreeMib(freeMib);
      await drill.writeInGuest(8);
      expect((await drill.waitForEnd(await drill.startBackup())).error).toMatchObject({ code: 'REPOSITORY_FULL' });
      await drill.writeInGuest();
      await drill.expectIntactRepository();
    }
    await drill.expectSuccess(await drill.startDelete(expendable));
    const { result } = await drill.waitForEnd(await drill.startPrune());
    expect(z.object({ freedBytes: z.number() }).parse(result).freedBytes).toBeGreaterThan(8 * MIB);
    setFreeMib(2_048);
    await drill.finishBackup(await drill.startBackup());
    await drill.expectLatestBackup();
  });

  it('is not listed after it is canceled', async () => {
    await drill.writeInGuest(30);
    const id = await drill.runUntilWrite('data', drill.startBackup);
    // The frozen destination keeps the backup from finishing first.
    drill.destination().agent().signal('SIGSTOP');
    await drill.replica().mutate('jobs.cancel', { id });
    expect(await drill.waitForEnd(id)).toMatchObject({ phase: 'cancelled' });
    await drill.writeInGuest();
    drill.destination().agent().signal('SIGCONT');
    await drill.expectIntactRepository();
  });

  it.each(['repository-created', 'recorded', 'snapshot-stored', 'snapshot-recorded', 'manifest-stored', 'completed'])(
    'finishes if the daemon dies at the step %s',
    async (point) => {
      const before = drill.hashDisk();
      await drill.finishBackup(await drill.crashDaemonAt(point, drill.startBackup));
      await drill.expectLatestBackup(before);
      await drill.expectIntactRepository();
    },
  );

  it.each(combine([...SERVICES, 'QEMU'], ['locks', 'data', 'index', 'snapshots']))(
    'finishes if %s is killed during a write to %s',
    async (victim, type) => {
      // With more data than fits in one pack, the disk is still being read when the first pack is written.
      await drill.writeInGuest(type === 'data' ? 30 : 2);
      const before = drill.hashDisk();
      const id = await drill.runUntilWrite(type, drill.startBackup);
      await drill.crash(victim);
      const hasFailed = victim === 'QEMU' && (await drill.waitForEnd(id)).phase === 'failed';
      await drill.finishBackup(hasFailed ? await drill.startBackup() : id);
      await drill.expectLatestBackup(before);
      await drill.expectIntactRepository();
    },
  );
});
