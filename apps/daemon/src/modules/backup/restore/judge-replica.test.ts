import type { RestoreReadiness } from '@quorate/core/restore/wire';
import { describe, expect, it } from 'vitest';
import { judgeReplica } from './judge-replica';

const own: RestoreReadiness = {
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
  underWay: null,
  undoable: null,
};
const judge = (part: Partial<RestoreReadiness>) =>
  judgeReplica({ ...own, name: 'n1', ...part }, { own, sizeBytes: 10 ** 9 });

describe('a replica before a restore', () => {
  it('passes in one line when it has all that is needed', () => {
    expect(judge({})).toMatchObject([{ replica: 'n1', outcome: 'passed', fix: null }]);
  });

  it('is told everything that is wrong, a line for each', () => {
    const wrong: [Partial<RestoreReadiness>, RegExp][] = [
      [{ generation: 2 }, /generation 2/],
      [{ caFingerprint: 'sha256:cd' }, /different CA/],
      [{ hasCaKey: false }, /CA private key/],
      [{ clusterKeyId: null }, /cluster key/],
      [{ clusterKeyId: 'k2' }, /cluster key/],
      [{ freeBytes: 1024 }, /MiB free/],
      [{ versions: { quorate: '0.1.0', etcd: '3.6.0' } }, /etcd 3\.6\.0/],
      [{ problem: 'has no etcdutl' }, /etcdutl/],
      [{ underWay: '00112233445566aa' }, /not finished/],
    ];
    for (const [part, words] of wrong) {
      const lines = judge(part);
      expect(lines).toHaveLength(1);
      expect(lines[0]).toMatchObject({ outcome: 'failed' });
      expect(lines[0]?.detail).toMatch(words);
      expect(lines[0]?.fix).toMatch(/^[A-Z].*\.$/);
    }
    expect(judge({ hasCaKey: false, clusterKeyId: null })).toHaveLength(2);
  });
});
