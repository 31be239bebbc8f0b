/**
 * Corrupts one replica's files in a real cluster. If etcd or the daemon cannot start with the data, the replica moves
 * the data aside and rejoins. It does the same if etcd serves a changed value and the hash comparison between members
 * detects it.
 */
import {
  closeSync,
  openSync,
  readdirSync,
  readFileSync,
  statSync,
  truncateSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import path from 'node:path';
import { describe, expect, it } from 'vitest';
import { expectStatus } from '../harness/operator';
import { sendSignal } from '../harness/processes';
import type { Replica } from '../harness/replica';
import { useCluster } from '../harness/test-cluster';
import { waitFor } from '../harness/wait-for';

/** The timeout allows for a busy host. An idle host takes 4 to 20 s. */
const REJOIN_TIMEOUT_MS = 90_000;
/** A string that is stored verbatim in a record, so that the test can find and change it in the database file. */
const MARKER = 'the-mark-of-the-drill';

const etcdFile = (replica: Replica, ...parts: readonly string[]): string =>
  path.join(replica.dir, 'data', 'etcd', 'member', ...parts);

/** Changes the marker in place, because a running etcd maps the file into memory. Returns the number of changes. */
const changeMarker = (replica: Replica): number => {
  const file = openSync(etcdFile(replica, 'snap', 'db'), 'r+');
  const matches = [...readFileSync(file, 'latin1').matchAll(new RegExp(MARKER, 'g'))];
  for (const { index } of matches) writeSync(file, 'T', index);
  closeSync(file);
  return matches.length;
};

/** Freezes etcd during the change, because etcd could otherwise reuse a page between the search and the write. */
const changeMarkerWhileRunning = (replica: Replica): number => {
  const pid = replica.etcdPid();
  if (pid === null) return 0;
  sendSignal(pid, 'SIGSTOP');
  try {
    return changeMarker(replica);
  } finally {
    sendSignal(pid, 'SIGCONT');
  }
};

/**
 * The ways to corrupt existing data. Missing data is a different case, in which the replica waits: see the
 * `data-mounted-late` scenario in e2e/src/failure-scenarios.
 */
const CORRUPTIONS: Readonly<Record<string, (replica: Replica) => void>> = {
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
  // Either etcd's check at startup or Quorate's periodic check finds this change.
  value: changeMarker,
};

describe('a replica with corrupt data', () => {
  const getCluster = useCluster('corrupt-data', {
    count: 3,
    founders: 3,
    block: 46,
    story: true,
    config: { rejoin: 'automatic', rebuildCorrupt: 'automatic', hashInterval: '2s' },
  });

  /** Corrupts the third replica and waits until it has rejoined. Returns the number of new `member.corrupt` events. */
  const expectRejoin = async (corrupt: (victim: Replica) => Promise<void>): Promise<number> => {
    const cluster = getCluster();
    const first = cluster.replica(0);
    const victim = cluster.replica(2);
    const names = cluster.replicas.map(({ name }) => name);
    const countEvents = async () =>
      (await cluster.events(first)).filter(({ type }) => type === 'member.corrupt').length;
    if (!first.isRunning()) await cluster.bootstrap();
    const oldMemberId = (await cluster.waitVoters(first, names)).members.find(({ name }) => name === victim.name)?.id;
    const earlierEvents = await countEvents();
    await cluster.createJoinToken(first, { name: MARKER });
    await corrupt(victim);
    await waitFor(
      async () =>
        (await cluster.members(first)).members.some(
          ({ name, id, role, phase }) =>
            name === victim.name && id !== oldMemberId && role === 'voter' && phase === 'ready',
        ),
      { timeoutMs: REJOIN_TIMEOUT_MS, everyMs: 200, description: 'the replica to be a voter again' },
    );
    expect(readdirSync(path.join(victim.dir, 'data', 'set-aside')).length).toBeGreaterThan(0);
    await victim.waitReady();
    // The automatic rejoin policy leaves no request that needs approval.
    const response = await first.call({ path: '/v1/cluster/rejoins', token: cluster.adminToken() });
    expect(expectStatus('listing the rejoin requests', response, 200)).toEqual({ rejoins: [] });
    return (await countEvents()) - earlierEvents;
  };

  it.each(Object.keys(CORRUPTIONS))('rejoins as a voter and keeps the corrupt files (%s)', async (corruption) => {
    const events = await expectRejoin(async (victim) => {
      await victim.stop();
      CORRUPTIONS[corruption]?.(victim);
      victim.start();
    });
    if (corruption !== 'value') expect(events).toBe(0);
  });

  it('is reported and rejoins if a value changes while etcd runs', async () => {
    const events = await expectRejoin(async (victim) => {
      await expect.poll(() => changeMarkerWhileRunning(victim)).toBeGreaterThan(0);
      // A concurrent commit can have copied the original value to another page.
      await expect.poll(() => changeMarkerWhileRunning(victim)).toBe(0);
    });
    expect(events).toBe(1);
  });
});
