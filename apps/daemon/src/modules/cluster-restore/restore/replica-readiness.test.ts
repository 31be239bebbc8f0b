import type { RestoreReadiness } from '@quorate/core/cluster-restore/restore/wire';
import { describe, expect, it } from 'vitest';
import { checkReplicaReadiness } from './replica-readiness';

const coordinator: RestoreReadiness = {
  name: 'n0',
  generation: 1,
  isLearner: false,
  caFingerprint: 'sha256:ab',
  formerCas: [],
  hasCaKey: true,
  clusterKeyId: 'k1',
  freeBytes: 10 ** 12,
  versions: { quorate: '0.1.0', etcd: '3.5.16' },
  problem: null,
  inProgress: null,
  undoable: null,
};
const check = (overrides: Partial<RestoreReadiness>) =>
  checkReplicaReadiness({ ...coordinator, name: 'n1', ...overrides }, { coordinator, sizeBytes: 10 ** 9 });

describe('checkReplicaReadiness', () => {
  it('returns a single passed check for a replica that is ready', () => {
    expect(check({})).toMatchObject([{ host: 'n1', verdict: 'pass', fix: null }]);
  });

  it('returns one failed check for each problem', () => {
    const cases: [Partial<RestoreReadiness>, RegExp][] = [
      [{ generation: 2 }, /generation 2/],
      [{ caFingerprint: 'sha256:cd' }, /different CA/],
      [{ hasCaKey: false }, /CA private key/],
      [{ clusterKeyId: null }, /cluster key/],
      [{ clusterKeyId: 'k2' }, /cluster key/],
      [{ freeBytes: 1024 }, /MiB free/],
      [{ versions: { quorate: '0.1.0', etcd: '3.6.0' } }, /etcd 3\.6\.0/],
      [{ problem: 'has no etcdutl' }, /etcdutl/],
      [{ inProgress: '00112233445566aa' }, /not finished/],
    ];
    for (const [overrides, expectedDetail] of cases) {
      const checks = check(overrides);
      expect(checks).toHaveLength(1);
      expect(checks[0]).toMatchObject({ verdict: 'fail' });
      expect(checks[0]?.detail).toMatch(expectedDetail);
      expect(checks[0]?.fix).toMatch(/^[A-Z].*\.$/);
    }
    expect(check({ hasCaKey: false, clusterKeyId: null })).toHaveLength(2);
  });
});
