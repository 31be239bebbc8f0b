/** Tests the setup routes of a new replica, and its handover to the node agent, with a real cluster to join. */
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { CreateJoinTokenOutputSchema } from '@quorate/core/api/join-tokens';
import { formatInvitation, parseInvitation } from '@quorate/core/join/invitation';
import * as systemd from '@quorate/host/systemd';
import { createLatch } from '@quorate/kit/abort';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { resolvePaths } from '../config/paths';
import { readIdentity, writeIdentity } from '../modules/cluster/supervisor/identity';
import { keysForKind } from '../platform/store/keys';
import { retireReplica, switchToAgentUnit } from './node-handover';
import { createLocalReplica, type LocalReplica, type Run, runEtcdctl } from './testing/local-replica';

const ADMIN = { userName: 'ada', password: 'seven quiet harbors at noon' };

describe('the setup of a new replica', { tags: ['extended'], timeout: 120_000 }, () => {
  let cluster: LocalReplica;
  let host: LocalReplica;
  let run: Run;
  let secret: string;
  let invitation: string;
  beforeAll(async () => {
    cluster = await createLocalReplica('127.0.213.1', 'first');
    host = await createLocalReplica('127.0.213.2', 'new');
    [run] = await Promise.all([host.serve(), cluster.serve()]);
    secret = (await readFile(join(host.dataDir, 'setup-secret'), 'utf8')).trim();
    const created = await cluster.call('mutation', 'joinTokens.create', { kind: 'node' });
    ({ invitation } = CreateJoinTokenOutputSchema.parse(created));
  }, 120_000);
  afterAll(() => Promise.all([host.remove(), cluster.remove()]));

  const post = async (path: string, body: object): Promise<unknown> => {
    const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) };
    return (await fetch(`http://${host.address}:8080${path}`, request)).json();
  };

  it('does not replace a cluster that has only the backups of deleted VMs', async () => {
    const key = keysForKind('compute/vm-backups').getKey('b1');
    await runEtcdctl(host, 'put', key, '{}');
    onTestFinished(async () => void (await runEtcdctl(host, 'del', key)));
    const response = await post('/v1/setup/join', { secret, invitation: 'qri_unused' });
    expect(response).toMatchObject({ code: 'JOIN_LOCAL_DATA', data: { found: ['VM backups'] } });
  });

  it('creates no administrator whom a join in progress would discard', async () => {
    const relay = createServer().listen(0, cluster.address);
    onTestFinished(() => void relay.close());
    await once(relay, 'listening');
    const released = createLatch<true>();
    relay.on('connection', async (socket) => {
      socket.on('error', () => undefined);
      await released.wait(AbortSignal.timeout(60_000));
      socket.pipe(connect(8443, cluster.address).on('error', () => undefined)).pipe(socket);
    });
    const urls = [`https://${cluster.address}:${(relay.address() as { port: number }).port}`];
    const relayed = formatInvitation({ ...parseInvitation(invitation), urls });
    const joining = post('/v1/setup/join', { secret, invitation: relayed, name: 'worker' });
    await once(relay, 'connection');

    expect(await post('/v1/session/setup', { ...ADMIN, secret: 'guess' })).toMatchObject({
      code: 'SETUP_SECRET_INVALID',
    });
    const creating = post('/v1/session/setup', { ...ADMIN, secret });
    const initializing = host.call('mutation', 'access.init', ADMIN).catch(String);
    await sleep(1_000);
    released.resolve(true);
    expect(await joining).toMatchObject({ role: 'node' });
    expect.soft(await creating).toMatchObject({ code: 'CONFLICT' });
    expect.soft(await initializing).toEqual(expect.stringContaining('already joining a cluster'));
  });

  it('keeps the host a node at every later start, until the host has become a replica again', async () => {
    expect(await run.end).toBe('restart');
    const paths = resolvePaths(host.config());
    const emptyCluster = await readIdentity(host.dataDir);
    if (emptyCluster === null) throw new Error('the replica has no identity');
    expect(await retireReplica(paths, 'single')).toBe(true);
    expect([await readIdentity(host.dataDir), existsSync(join(paths.etcdDataDir, 'member'))]).toEqual([null, false]);
    const systemctl = vi.spyOn(systemd, 'systemctl').mockResolvedValue();
    onTestFinished(() => systemctl.mockRestore());
    await switchToAgentUnit();
    expect(systemctl.mock.calls).toEqual([
      ['enable', '--quiet', systemd.AGENT_UNIT],
      ['disable', '--quiet', systemd.DAEMON_UNIT],
      ['start', '--no-block', systemd.AGENT_UNIT],
    ]);

    // An administrator runs "systemctl restart quorated", which must not create a new cluster.
    expect(await retireReplica(paths, 'single')).toBe(true);
    expect(await retireReplica(paths, 'join')).toBe(false);
    // "quorated restore" installs the data of another cluster.
    await writeIdentity(host.dataDir, { ...emptyCluster, clusterId: '0123456789abcdef' });
    expect(await retireReplica(paths, 'single')).toBe(false);
    expect(await readIdentity(host.dataDir)).toMatchObject({ clusterId: '0123456789abcdef' });
  });
});
