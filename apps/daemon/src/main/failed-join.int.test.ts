// @module-tag extended
import { access, readdir, readFile, writeFile } from 'node:fs/promises';
import { createServer, type Server } from 'node:net';
import { join } from 'node:path';
import { MemberListSchema } from '@quorate/core/api/cluster';
import { CreateJoinTokenOutputSchema, ListJoinTokensOutputSchema } from '@quorate/core/api/join-tokens';
import { startTcpProxy, type TcpProxy } from '@quorate/etcd/testing/tcp-proxy';
import type { Failpoint } from '@quorate/kit/failpoint';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { newJoinerState, writeJoinerState } from '../modules/cluster/join/joiner-state';
import { createLocalReplica, type LocalReplica, type Run } from './testing/local-replica';

type Minted = ReturnType<typeof CreateJoinTokenOutputSchema.parse>;

let first: LocalReplica;
let second: LocalReplica;
let ownClusterId: string;
/** The one way to the replica listener of the first: muted, the cluster cannot be reached. */
let wire: TcpProxy;
beforeAll(async () => {
  [first, second, wire] = await Promise.all([
    createLocalReplica('127.0.25.11', 'n0'),
    createLocalReplica('127.0.25.12', 'n1'),
    startTcpProxy('https://127.0.25.11:8443', '127.0.25.13'),
  ]);
  await first.serve({ membership: { promote_interval: '1h' }, replica: { advertise_url: wire.url } });
  // The second one is a cluster of its own, with data.
  await (await second.serve()).stop();
  ownClusterId = await clusterIdOf(second);
}, 90_000);
afterAll(async () => {
  await second?.remove();
  await first?.remove();
  await wire?.close();
});
const blockers: Server[] = [];
afterEach(() => {
  for (const blocker of blockers.splice(0)) blocker.close();
});

const members = async (replica: LocalReplica) =>
  MemberListSchema.parse(await replica.call('query', 'cluster.members')).members;
const mint = async (): Promise<Minted> =>
  CreateJoinTokenOutputSchema.parse(await first.call('mutation', 'joinTokens.create', { kind: 'cluster' }));
const usesOf = async ({ token }: Minted) => {
  const { tokens } = ListJoinTokensOutputSchema.parse(await first.call('query', 'joinTokens.list'));
  return tokens.find(({ id }) => id === token.id)?.uses;
};
/** What `quorated join` leaves for the daemon: token, configuration, and the wish to replace local data. */
const ask = async (minted: Minted) => {
  await writeJoinerState(second.dataDir, newJoinerState('n1', true));
  return configFor(minted);
};
const configFor = async (minted: Minted) => {
  const path = join(second.dataDir, 'join-token');
  await writeFile(path, minted.plaintext);
  return {
    etcd: { mode: 'join' },
    cluster_join: { cp_url: wire.url, token_path: path, ca_fingerprint: minted.caFingerprint, timeout: '5s' },
  };
};
const hasSidecar = () =>
  access(join(second.dataDir, 'join', 'state.json')).then(
    () => true,
    () => false,
  );
/** The list that is shown follows the members within a second. */
const expectNothingLeft = async (minted: Minted): Promise<void> => {
  expect(await usesOf(minted)).toEqual([]);
  await expect.poll(async () => (await members(first)).map(({ name }) => name)).toEqual(['n0']);
};
/** Once it is shown with its join: a learner that etcd lists a moment earlier would be removed alone, and its use come back with the next look of the loop. */
const learnerOf = async () =>
  (await members(first)).find(({ role, join: joining }) => role === 'learner' && joining !== null)?.id;
const removeLearner = async (): Promise<void> => {
  await expect.poll(learnerOf).toBeDefined();
  await first.call('mutation', 'cluster.removeMember', { id: await learnerOf() });
};
const failAt =
  (wanted: string): Failpoint =>
  (point) => {
    if (point === wanted) throw new Error(`the disk broke at ${point}`);
  };
const clusterIdOf = async ({ dataDir }: LocalReplica): Promise<string> =>
  JSON.parse(await readFile(join(dataDir, 'identity.json'), 'utf8')).clusterId;
const expectOwnDataAgain = async (): Promise<void> => {
  expect(await hasSidecar()).toBe(false);
  expect(await clusterIdOf(second)).toBe(ownClusterId);
};
/** After all that has been done to them. */
const expectOwnDataToServe = async (): Promise<void> => {
  await expectOwnDataAgain();
  const after = await second.serve();
  expect(await members(second)).toMatchObject([{ name: 'n1', role: 'voter' }]);
  await after.stop();
};
/** Lets the joiner stop, as if its host went down, with its member installed and etcd not yet started; then its learner is removed. */
const undoneWhileAway = async (minted: Minted): Promise<void> => {
  let run: Run | null = null;
  run = second.start(await ask(minted), { failpoint: (point) => void (point === 'joiner:installed' && run?.stop()) });
  expect(await run.end).toBe('stopped');
  expect(await hasSidecar()).toBe(true);
  await removeLearner();
  await expectNothingLeft(minted);
};

describe('a join that fails for good after its admission, on a host with data of its own,', () => {
  it.each(['joiner:learner-added', 'joiner:cleared', 'joiner:installed'])(
    'at %s is undone on both sides at once',
    async (point) => {
      const minted = await mint();
      const run = second.start(await ask(minted), { failpoint: failAt(point) });
      expect(await run.end).toBe('restart');
      expect(run.joinFailures).toMatchObject([{ code: 'INTERNAL', cause: { message: `the disk broke at ${point}` } }]);
      await expectNothingLeft(minted);
      await expectOwnDataAgain();
    },
  );

  it('because its port was taken meanwhile is undone on both sides, without its token', async () => {
    const minted = await mint();
    const config = await ask(minted);
    const failpoint: Failpoint = (point) => {
      if (point !== 'joiner:installed') return;
      blockers.push(createServer((socket) => void socket.destroy()).listen({ host: second.address, port: 2380 }));
    };
    const run = second.start(config, { failpoint });
    expect(await run.end).toBe('restart');
    expect(run.joinFailures).toMatchObject([{ code: 'ETCD_START_FAILED', data: { reason: 'address-in-use' } }]);
    await expectNothingLeft(minted);
    for (const blocker of blockers.splice(0)) await new Promise((resolve) => blocker.close(resolve));
    await expectOwnDataToServe();
  });

  it('goes back to that data also when the cluster cannot be told', async () => {
    const minted = await mint();
    const failpoint: Failpoint = (point) => {
      if (point === 'joiner:cleared') wire.mute(true);
      failAt('joiner:cleared')(point);
    };
    const run = second.start(await ask(minted), { failpoint });
    expect(await run.end).toBe('restart');
    wire.cut();
    wire.mute(false);
    expect(await usesOf(minted)).toHaveLength(1);
    await removeLearner();
    await expectNothingLeft(minted);
    await expectOwnDataAgain();
  });
});

describe('a join that was undone while its host was away', () => {
  it('goes back to the old data when its token works no more', async () => {
    const minted = await mint();
    await undoneWhileAway(minted);
    await first.call('mutation', 'joinTokens.revoke', { id: minted.token.id });
    expect(await second.start(await configFor(minted)).end).toBe('restart');
    const again = second.start(await configFor(minted));
    expect(await again.end).toBe('restart');
    expect(again.joinFailures).toMatchObject([{ code: 'JOIN_TOKEN_INVALID' }]);
    await expectOwnDataToServe();
  });

  it('begins anew by itself, with all checks, and ends with a voter', async () => {
    const minted = await mint();
    await undoneWhileAway(minted);
    const config = await configFor(minted);
    const found = second.start(config);
    expect(await found.end).toBe('restart');
    expect(found.joinFailures).toEqual([]);
    await second.serve(config);
    expect((await second.state())?.log).toEqual(
      expect.arrayContaining([expect.stringMatching(/^pass token/), 'promoted to voter']),
    );
    expect((await members(first)).map(({ name, role }) => [name, role])).toEqual([
      ['n0', 'voter'],
      ['n1', 'voter'],
    ]);
    expect(await usesOf(minted)).toMatchObject([{ memberName: 'n1' }]);
    expect(await readdir(join(second.dataDir, 'set-aside'))).toHaveLength(1);
  });
});
