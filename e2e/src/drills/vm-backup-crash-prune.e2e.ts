/** Interrupts the prune of a backup repository at each step. */

import { describe, expect, it } from 'vitest';
import { sendSignal } from '../harness/processes';
import { hasQemu } from '../harness/vm-processes';
import { combine, useBackupFaults } from './backup-faults';

describe.runIf(hasQemu())('a prune', { timeout: 240_000 }, () => {
  const drill = useBackupFaults('prune-faults', 199);

  it('removes the snapshots of interrupted backups and deletions', async () => {
    const id = await drill.finishBackup(await drill.startBackup());
    await drill.expectSuccess(await drill.crashDaemonAt('manifest-removed', () => drill.startDelete(id)));
    await drill.finishBackup(await drill.crashDaemonAt('snapshot-stored', drill.startBackup));
    expect(drill.listSnapshotIds().length).toBeGreaterThan(drill.acknowledged.size);
    await drill.expectSuccess(await drill.startPrune());
    expect(drill.listSnapshotIds()).toHaveLength(drill.acknowledged.size);
    await drill.expectIntactRepository();
  });

  it.each(['pruning', 'pruned'])('finishes if the daemon dies at the step %s', async (point) => {
    await drill.createUnusedData();
    await drill.expectSuccess(await drill.crashDaemonAt(point, drill.startPrune));
    await drill.expectIntactRepository();
  });

  it.each(combine(['the daemon', "the destination's agent"], ['locks', 'data', 'index']))(
    'finishes if %s is killed during a write to %s',
    async (victim, type) => {
      await drill.createUnusedData();
      const id = await drill.runUntilWrite(type, drill.startPrune);
      // Without its agent, nothing changes the repository, so the intermediate state can be checked.
      await drill.crash(victim, victim === 'the daemon' ? drill.writeInGuest : drill.expectIntactRepository);
      await drill.expectSuccess(id);
      await drill.expectIntactRepository();
    },
  );

  it('can be repeated during a backup after restic is killed', async () => {
    await drill.createUnusedData();
    const [pid, id] = await Promise.all([
      drill.waitForChild(drill.destination(), 'restic'),
      drill.runUntilWrite('data', drill.startPrune),
    ]);
    sendSignal(pid, 'SIGKILL');
    await drill.waitForEnd(id);
    await drill.expectIntactRepository();
    await drill.writeInGuest(30);
    const backupId = await drill.runUntilWrite('data', drill.startBackup);
    await drill.expectSuccess(await drill.startPrune());
    await drill.finishBackup(backupId);
    await drill.expectLatestBackup();
    await drill.expectIntactRepository();
    await drill.finishRestore(await drill.startRestore());
  });
});
