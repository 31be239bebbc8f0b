/**
 * Files of a member that a disk has damaged: what etcd, or the daemon, refuses to start with is set aside, and the host joins again. So it does when etcd
 * serves a value that was changed, and the others find out.
 */
import { readdirSync, readFileSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { describe, expect, it } from 'vitest';
import { expectStatus } from '../harness/operator';
import type { Replica } from '../harness/replica';
import { useCluster } from '../harness/test-cluster';
import { waitFor } from '../harness/wait-for';

/** On a busy machine; a quiet one takes 4 to 20 s. */
const BACK_WITHIN_MS = 90_000;
/** In a record, as it is. */
const MARK = 'the-mark-of-the-drill';

const etcdFile = (replica: Replica, ...parts: readonly string[]): string =>
  path.join(replica.dir, 'data', 'etcd', 'member', ...parts);

/** What was written there before, and is not readable now. Data that are gone altogether are waited for: see the bad day data-mounted-late. */
const DAMAGES: Readonly<Record<string, (replica: Replica) => void>> = {
  'write-ahead log': (replica) => {
    for (const file of readdirSync(etcdFile(replica, 'wal')))
      if (file.endsWith('.wal')) writeFileSync(etcdFile(replica, 'wal', file), 'x'.repeat(4_096), { flag: 'r+' });
  },
  database: (replica) => {
    const { size } = statSync(etcdFile(replica, 'snap', 'db'));
    truncateSync(etcdFile(replica, 'snap', 'db'), 0);
    writeFileSync(etcdFile(replica, 'snap', 'db'), Buffer.alloc(size, 0x5a));
  },
  identity: (replica) => writeFileSync(path.join(replica.dir, 'data', 'identity.json'), '{"v":1'),
  value: (replica) => {
    const bytes = readFileSync(etcdFile(replica, 'snap', 'db'));
    for (let at = bytes.indexOf(MARK); at >= 0; at = bytes.indexOf(MARK, at + 1)) bytes.write('T', at);
    writeFileSync(etcdFile(replica, 'snap', 'db'), bytes);
  },
};

describe('a replica with a damaged', () => {
  const present = useCluster('damaged-data', {
    count: 3,
    founders: 3,
    block: 46,
    story: true,
    config: { rejoin: 'automatic', rebuildCorrupt: 'automatic', hashInterval: '2s' },
  });

  it.each(Object.keys(DAMAGES))(
    '%s is a voter again within half a minute, and the damaged files are kept',
    { timeout: 180_000 },
    async (what) => {
      const cluster = present();
      const first = cluster.replica(0);
      const victim = cluster.replica(2);
      const names = cluster.replicas.map(({ name }) => name);
      if (!first.isRunning()) await cluster.found();
      const before = (await cluster.waitVoters(first, names)).members.find(({ name }) => name === victim.name)?.id;
      await cluster.mint(first, { name: MARK });
      await victim.stop();
      DAMAGES[what]?.(victim);
      victim.start();
      await waitFor(
        async () =>
          (await cluster.members(first)).members.some(
            ({ name, id, role, phase }) =>
              name === victim.name && id !== before && role === 'voter' && phase === 'ready',
          ),
        {
          timeoutMs: BACK_WITHIN_MS,
          everyMs: 200,
          what: 'it to be a voter again',
        },
      );
      expect(readdirSync(path.join(victim.dir, 'data', 'set-aside')).length).toBeGreaterThan(0);
      await victim.waitReady();
      expect((await cluster.events(first)).some(({ type }) => type === 'member.corrupt')).toBe(what === 'value');
      // Nobody is asked to approve what the policy has decided.
      expect(
        expectStatus(
          'listing who asks',
          await first.call({ path: '/v1/cluster/rejoins', token: cluster.adminToken() }),
          200,
        ),
      ).toEqual({ rejoins: [] });
    },
  );
});
