import { describe, expect, it } from 'vitest';
import { snapshotCommands } from './snapshot-commands';
import { copyOf, replicaStatus, snapshotAt } from './testing/snapshots';

const snapshot = snapshotAt('2026-11-21T03:15:00.000Z', { copies: [copyOf('r2')] });
const restoreOf = (replicas: Parameters<typeof snapshotCommands>[1]) => snapshotCommands(snapshot, replicas).at(-1);

describe('snapshotCommands', () => {
  it('names the snapshot in each', () => {
    expect(snapshotCommands(snapshot, []).every(({ text }) => text.includes(snapshot.name))).toBe(true);
    expect(snapshotCommands(snapshot, [])[0]?.text).toBe('quorate backup browse quorate-20261121T031500Z.db');
  });

  it('plans a restore before anything is replaced', () => {
    expect(snapshotCommands(snapshot, []).map(({ text }) => text)).toContain(
      'quorate restore plan quorate-20261121T031500Z.db',
    );
  });

  it('restores from the directory of a replica that has the file', () => {
    const replicas = [replicaStatus('r1'), replicaStatus('r2', { dir: '/srv/snapshots/' })];
    expect(restoreOf(replicas)?.text).toContain(
      'sudo quorated restore --from /srv/snapshots/quorate-20261121T031500Z.db\n',
    );
    expect(restoreOf(replicas)?.hint).toBe('the file is stored on r2');
  });

  it('says how to decode one that is compressed or encrypted, and only then', () => {
    const encoding = {
      compression: 'gzip',
      encryption: 'cluster-key',
      keyId: '0123456789abcdef',
      plainSizeBytes: 9,
      plainSha256: 'ab',
    } as const;
    const stored = snapshotAt('2026-11-21T03:15:00.000Z', { copies: [copyOf('r2')], encoding });
    expect(snapshotCommands(stored, [replicaStatus('r2')]).at(-1)?.text).toBe(
      'quorated backup decode /var/backups/quorate/quorate-20261121T031500Z.db --to plain.db',
    );
    expect(snapshotCommands(snapshot, []).some(({ text }) => text.includes('decode'))).toBe(false);
  });

  it('says that the file must be there where nobody tells its directory', () => {
    expect(restoreOf([replicaStatus('r1')])).toMatchObject({ hint: 'run on a host that has the backup file' });
  });
});
