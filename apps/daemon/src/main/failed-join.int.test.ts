// Tests the rollback of failed joins. The in-process replica `second` has its own data and tries to join `first`.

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

type CreatedToken = ReturnType<typeof CreateJoinTokenOutputSchema.parse>;

let first: LocalReplica;
let second: LocalReplica;
let originalClusterId: string;
/** The only route to the replica listener of `first`. Muting this proxy makes the cluster unreachable. */
let proxy: TcpProxy;
beforeAll(async () => {
  [first, second, proxy] = await Promise.all([
    createLocalReplica('127.0.25.11', 'n0'),
    createLocalReplica('127.0.25.12', 'n1'),
    startTcpProxy('https://127.0.25.11:8443', '127.0.25.13'),
  ]);
  await first.serve({ membership: { promote_interval: '1h' }, replica: { advertise_url: proxy.url } });
  // The second replica starts as a separate cluster with its own data.
  await (await second.serve()).stop();
  originalClusterId = await readClusterId(second);
}, 90_000);
afterAll(async () => {
  await second?.remove();
  await first?.remove();
  await proxy?.close();
});
const blockers: Server[] = [];
afterEach(() => {
  for (const blocker of blockers.splice(0)) blocker.close();
});

const listMembers = async (replica: LocalReplica) =>
  MemberListSchema.parse(await replica.call('query', 'cluster.members')).members;
const createToken = async (): Promise<CreatedToken> =>
  CreateJoinTokenOutputSchema.parse(await first.call('mutation', 'joinTokens.create', { kind: 'cluster' }));
const listTokenUses = async ({ token }: CreatedToken) => {
  const { tokens } = ListJoinTokensOutputSchema.parse(await first.call('query', 'joinTokens.list'));
  return tokens.find(({ id }) => id === token.id)?.uses;
};
/**
 * Prepares a join as `quorated join` does: saves the token and the request to replace local data, and returns the
 * configuration.
 */
const requestJoin = async (createdToken: CreatedToken) => {
  await writeJoinerState(second.dataDir, newJoinerState('n1', true));
  return writeJoinConfig(createdToken);
};
const writeJoinConfig = async (createdToken: CreatedToken) => {
  const path = join(second.dataDir, 'join-token');
  await writeFile(path, createdToken.plaintext);
  return {
    etcd: { mode: 'join' },
    cluster_join: { cp_url: proxy.url, token_path: path, ca_fingerprint: createdToken.caFingerprint, timeout: '5s' },
  };
};
const hasJoinState = () =>
  access(join(second.dataDir, 'join', 'state.json')).then(
    () => true,
    () => false,
  );
/** Asserts that the token is unused and that no learner remains. The member list can lag by up to a second. */
const expectNothingLeft = async (createdToken: CreatedToken): Promise<void> => {
  expect(await listTokenUses(createdToken)).toEqual([]);
  await expect.poll(async () => (await listMembers(first)).map(({ name }) => name)).toEqual(['n0']);
};
/**
 * Returns the learner's ID once the learner is listed with its join. If it were removed earlier, only the etcd member
 * would be removed, and the token use would not be returned until the next membership check.
 */
const findLearnerId = async () =>
  (await listMembers(first)).find(({ role, join: joining }) => role === 'learner' && joining !== null)?.id;
const removeLearner = async (): Promise<void> => {
  await expect.poll(findLearnerId).toBeDefined();
  await first.call('mutation', 'cluster.removeMember', { id: await findLearnerId() });
};
const failAt =
  (failingPoint: string): Failpoint =>
  (point) => {
    if (point === failingPoint) throw new Error(`the disk broke at ${point}`);
  };
const readClusterId = async ({ dataDir }: LocalReplica): Promise<string> =>
  JSON.parse(await readFile(join(dataDir, 'identity.json'), 'utf8')).clusterId;
const expectOriginalData = async (): Promise<void> => {
  expect(await hasJoinState()).toBe(false);
  expect(await readClusterId(second)).toBe(originalClusterId);
};
/** Asserts that the second replica can still serve its original data. */
const expectOriginalDataToServe = async (): Promise<void> => {
  await expectOriginalData();
  const after = await second.serve();
  expect(await listMembers(second)).toMatchObject([{ name: 'n1', role: 'voter' }]);
  await after.stop();
};
/**
 * Stops the joining replica as if its host went down, after its member is installed and before etcd starts. Then
 * removes its learner from the cluster.
 */
const rollBackWhileHostIsDown = async (createdToken: CreatedToken): Promise<void> => {
  let run: Run | null = null;
  run = second.start(await requestJoin(createdToken), {
    failpoint: (point) => void (point === 'joiner:installed' && run?.stop()),
  });
  expect(await run.end).toBe('stopped');
  expect(await hasJoinState()).toBe(true);
  await removeLearner();
  await expectNothingLeft(createdToken);
};

describe('a join that fails permanently after admission, on a host with existing data', () => {
  it.each(['joiner:learner-added', 'joiner:cleared', 'joiner:installed'])(
    'is rolled back on both sides immediately after a failure at %s',
    async (point) => {
      const createdToken = await createToken();
      const run = second.start(await requestJoin(createdToken), { failpoint: failAt(point) });
      expect(await run.end).toBe('restart');
      expect(run.joinFailures).toMatchObject([{ code: 'INTERNAL', cause: { message: `the disk broke at ${point}` } }]);
      await expectNothingLeft(createdToken);
      await expectOriginalData();
    },
  );

  it('is rolled back on both sides, without the token, if the peer port is in use', async () => {
    const createdToken = await createToken();
    const config = await requestJoin(createdToken);
    const failpoint: Failpoint = (point) => {
      if (point !== 'joiner:installed') return;
      blockers.push(createServer((socket) => void socket.destroy()).listen({ host: second.address, port: 2380 }));
    };
    const run = second.start(config, { failpoint });
    expect(await run.end).toBe('restart');
    expect(run.joinFailures).toMatchObject([{ code: 'ETCD_START_FAILED', data: { reason: 'address-in-use' } }]);
    await expectNothingLeft(createdToken);
    for (const blocker of blockers.splice(0)) await new Promise((resolve) => blocker.close(resolve));
    await expectOriginalDataToServe();
  });

  it('restores the existing data even if the cluster cannot be notified', async () => {
    const createdToken = await createToken();
    const failpoint: Failpoint = (point) => {
      if (point === 'joiner:cleared') proxy.mute(true);
      failAt('joiner:cleared')(point);
    };
    const run = second.start(await requestJoin(createdToken), { failpoint });
    expect(await run.end).toBe('restart');
    proxy.cut();
    proxy.mute(false);
    expect(await listTokenUses(createdToken)).toHaveLength(1);
    await removeLearner();
    await expectNothingLeft(createdToken);
    await expectOriginalData();
  });
});

describe('a join that the cluster rolled back while the host was down', () => {
  it('restores the old data if the token has been revoked', async () => {
    const createdToken = await createToken();
    await rollBackWhileHostIsDown(createdToken);
    await first.call('mutation', 'joinTokens.revoke', { id: createdToken.token.id });
    expect(await second.start(await writeJoinConfig(createdToken)).end).toBe('restart');
    const secondRun = second.start(await writeJoinConfig(createdToken));
    expect(await secondRun.end).toBe('restart');
    expect(secondRun.joinFailures).toMatchObject([{ code: 'JOIN_TOKEN_INVALID' }]);
    await expectOriginalDataToServe();
  });

  it('restarts automatically, repeats all checks, and adds a voter', async () => {
    const createdToken = await createToken();
    await rollBackWhileHostIsDown(createdToken);
    const config = await writeJoinConfig(createdToken);
    const firstRun = second.start(config);
    expect(await firstRun.end).toBe('restart');
    expect(firstRun.joinFailures).toEqual([]);
    await second.serve(config);
    expect((await second.state())?.log).toEqual(
      expect.arrayContaining([expect.stringMatching(/^pass token/), 'promoted to voter']),
    );
    expect((await listMembers(first)).map(({ name, role }) => [name, role])).toEqual([
      ['n0', 'voter'],
      ['n1', 'voter'],
    ]);
    expect(await listTokenUses(createdToken)).toMatchObject([{ memberName: 'n1' }]);
    expect(await readdir(join(second.dataDir, 'set-aside'))).toHaveLength(1);
  });
});
