import { setMaxListeners } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ListEventsOutputSchema } from '@quorate/core/api/events';
import { CreateJoinTokenOutputSchema } from '@quorate/core/api/join-tokens';
import { ListNodesOutputSchema } from '@quorate/core/api/nodes';
import { ConfigSchema } from '@quorate/core/config/schema';
import { type Invitation, parseInvitation } from '@quorate/core/join/invitation';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { type Joined, joinAsNode, ownMembership, readJoined } from '../agent/own-membership';
import { startAgent } from '../agent/run-agent';
import { systemClock } from '../kit/clock';
import { createCloser } from '../kit/closer';
import { silentLogger } from '../kit/logger';
import { createLocalReplica, etcdctlAt, type LocalReplica } from './testing/local-replica';

const NODE = { enabled: true, accel: 'tcg', heartbeat: '2s' };
const PATIENT = { timeout: 30_000, interval: 100 };
const never = new AbortController().signal;
let replica: LocalReplica;

beforeAll(async () => {
  replica = await createLocalReplica('127.0.91.1', 'r0');
  await replica.serve({ node: NODE });
}, 100_000);
afterAll(() => replica.remove());

const nodes = async () => ListNodesOutputSchema.parse(await replica.call('query', 'nodes.list')).nodes;
const stateOf = async (name: string) => (await nodes()).find((node) => node.name === name)?.state;
const until = (name: string, state: string) => vi.waitFor(async () => expect(await stateOf(name)).toBe(state), PATIENT);
const eventsOf = async (subject: string) =>
  ListEventsOutputSchema.parse(await replica.call('query', 'events.list', { subject }))
    .events.map(({ type }) => type)
    .filter((type) => type.startsWith('node.'))
    .toReversed();
const invite = async (kind = 'node'): Promise<Invitation> =>
  parseInvitation(CreateJoinTokenOutputSchema.parse(await replica.call('mutation', 'joinTokens.create', { kind })).invitation);
const findings = async () => JSON.stringify(await replica.call('query', 'cluster.status', undefined));

const newDir = async (): Promise<string> => {
  const dir = await mkdtemp(join(tmpdir(), 'quorate-node-'));
  onTestFinished(() => rm(dir, { recursive: true, force: true, maxRetries: 3 }));
  return dir;
};

/** Resolves to what stops it. */
const run = async (dir: string, joined: Joined): Promise<() => Promise<void>> => {
  const [ending, closer] = [new AbortController(), createCloser()];
  setMaxListeners(0, ending.signal);
  const here = { dir, searchPath: '', logger: silentLogger, clock: systemClock, closer, signal: ending.signal };
  const stop = async (): Promise<void> => {
    ending.abort();
    await closer.close();
  };
  onTestFinished(stop);
  (await startAgent(here, { config: ConfigSchema.parse({ node: NODE }).node, membership: ownMembership(here, joined) }))(joined.replicaUrls);
  return stop;
};

const joinAndRun = async (name: string) => {
  const dir = await newDir();
  const joined = await joinAsNode({ dir, name, invitation: await invite() }, never);
  const stop = await run(dir, joined);
  await until(name, 'ready');
  return { dir, joined, stop };
};

describe('nodes of a real replica', { timeout: 60_000 }, () => {
  it('has a record of its own node without being asked, which cannot be removed while it runs', async () => {
    await until('r0', 'ready');
    expect(await nodes()).toMatchObject([{ name: 'r0', isReplica: true, freeDiskBytes: expect.any(Number), arch: process.arch }]);
    await expect(replica.call('mutation', 'nodes.remove', { name: 'r0' })).rejects.toThrow('CONFLICT');
  });

  it('tells once that a host has joined, fallen silent and come back, and writes nothing for heartbeats', async () => {
    const { dir, joined, stop } = await joinAndRun('h1');
    const written = async () => (await etcdctlAt(replica, 'get', '--prefix', '/quorate/v1/compute/nodes-alive/r0', '--print-value-only')).stdout;
    const before = await written();
    await stop();
    await until('h1', 'not-ready');
    await vi.waitFor(async () => expect(await findings()).toContain('NODE_NOT_READY'), PATIENT);
    expect([before.length > 0, await written()]).toEqual([true, before]);
    await run(dir, joined);
    await until('h1', 'ready');
    await vi.waitFor(async () => expect(await findings()).not.toContain('NODE_NOT_READY'), PATIENT);
    expect(await replica.call('mutation', 'nodes.drain', { name: 'h1' })).toMatchObject({ node: { state: 'maintenance' }, tasks: [] });
    await replica.call('mutation', 'nodes.drain', { name: 'h1' });
    expect(await replica.call('mutation', 'nodes.undrain', { name: 'h1' })).toMatchObject({ state: 'ready' });
    expect(await eventsOf('h1')).toEqual(['node.joined', 'node.ready', 'node.not-ready', 'node.ready', 'node.drained', 'node.undrained']);
  });

  it("takes no replica's token, no name that is taken, and no token twice but from the same host", async () => {
    const [dir, invitation] = [await newDir(), await invite()];
    await expect(joinAsNode({ dir, name: 'h2', invitation: await invite('cluster') }, never)).rejects.toMatchObject({ code: 'JOIN_TOKEN_INVALID' });
    await expect(joinAsNode({ dir, name: 'r0', invitation }, never)).rejects.toMatchObject({ code: 'CONFLICT' });
    expect(await readJoined(dir)).toBeNull();
    const { keyPem } = await joinAsNode({ dir, name: 'h2', invitation }, never);
    expect(await joinAsNode({ dir, name: 'h2', invitation }, never)).toMatchObject({ keyPem });
    await expect(joinAsNode({ dir: await newDir(), name: 'h3', invitation }, never)).rejects.toMatchObject({ code: 'JOIN_TOKEN_EXHAUSTED' });
    await expect(joinAsNode({ dir: await newDir(), name: 'h2', invitation: await invite() }, never)).rejects.toMatchObject({ code: 'CONFLICT' });
  });
});
