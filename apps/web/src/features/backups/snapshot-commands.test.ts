import { describe, expect, it } from 'vitest';
import { snapshotCommands } from './snapshot-commands';
import { createCopy, createReplicaStatus, createSnapshot } from './testing/snapshots';

const snapshot = createSnapshot('2026-11-21T03:15:00.000Z', { copies: [createCopy('r2')] });
const getRestoreCommand = (replicas: Parameters<typeof snapshotCommands>[1]) =>
  snapshotCommands(snapshot, replicas).at(-1);

describe('snapshotCommands', () => {
  it('includes the backup name in every command', () => {
    expect(snapshotCommands(snapshot, []).every(({ text }) => text.includes(snapshot.name))).toBe(true);
  });

  it('restores from the directory of a replica that has the file', () => {
    const replicas = [createReplicaStatus('r1'), createReplicaStatus('r2', { dir: '/srv/snapshots/' })];
    expect(getRestoreCommand(replicas)?.text).toContain(
      'sudo quorated restore --from /srv/snapshots/quorate-20261121T031500Z.db\n',
    );
    expect(getRestoreCommand(replicas)?.hint).toBe('the file is stored on r2');
  });

  it('includes the decode command only for a compressed or encrypted backup', () => {
    const encoding = {
      compression: 'gzip',
      encryption: 'cluster-key',
      keyId: '0123456789abcdef',
      plainSizeBytes: 9,
      plainSha256: 'ab',
    } as const;
    const encoded = createSnapshot('2026-11-21T03:15:00.000Z', { copies: [createCopy('r2')], encoding });
    expect(snapshotCommands(encoded, [createReplicaStatus('r2')]).at(-1)?.text).toBe(
      'quorated backup decode /var/backups/quorate/quorate-20261121T031500Z.db --to plain.db',
    );
    expect(snapshotCommands(snapshot, []).some(({ text }) => text.includes('decode'))).toBe(false);
  });

  it('says to run on a host with the file if no replica with a copy reports its directory', () => {
    expect(getRestoreCommand([createReplicaStatus('r1')])).toMatchObject({
      hint: 'run on a host that has the backup file',
    });
  });
});
