/** Quorate's two Python programs, which are the RADOS client and the agent's `heartbeat.ts`. */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { createInterface } from 'node:readline';
import { NO_DEADLINE_MS } from '@quorate/agent/claim-files';
import { HEARTBEAT_TIMEOUT_MS } from '@quorate/agent/pools/rbd/heartbeat';
import { sinceBootMs } from '@quorate/agent/watchdog';
import { CONFIRM_EVERY_MS, CONFIRMATION_MS } from '@quorate/core/vms/arbiter';
import type { RadosRequest, RawCommandRequest } from '@quorate/host/rados/client';
import type { Host, Process, Program } from '../../kernel/host';
import { canConnect } from '../../kernel/network';
import { cancel, schedule, sleep, world } from '../../kernel/world';
import { note } from '../../timeline';
import { type Command, isRead, runCommand } from './commands';
import { connect, isAuthorized, isFailure, poll } from './connect';
import { CephError, type Client, type Pool } from './pool';

/** The monitors commit their changes at most once per `paxos_propose_interval`. This is Ceph's default. */
const COMMIT_MS = [50, 1_000] as const;

const LOGIN_TIMEOUT_MS = 4_000;

const applyToObject = (pool: Pool, request: Extract<RadosRequest, { name: string }>): unknown => {
  const { name } = request;
  const { version = 0, text = '', keys = [] } = pool.objects.get(name) ?? {};
  if (request.op === 'read') return { version: `${version}`, text };
  if (request.op === 'write') return pool.writeIf(name, Number(request.version), request.text) !== null;
  if (request.op === 'list_watchers') return pool.listWatchers(name);
  if (request.op === 'remove') pool.objects.delete(name);
  if (!('key' in request)) return null;
  if (request.op === 'list_keys') return keys.filter((key) => key.startsWith(request.key)).sort();
  const others = keys.filter((key) => key !== request.key);
  return void pool.change(name, { keys: request.op === 'add_key' ? [...others, request.key] : others });
};

const serveRawCommand = async ({ pool: { ceph }, process: { host } }: Client, request: RawCommandRequest) => {
  const command = request.command as Command;
  const reachesManager = () => ceph.manager && canConnect(host, ceph.manager.host, 'storage');
  const reachesMonitor = () => ceph.listReachable(host, { isRead: isRead(command) }).length > 0;
  await poll(Number.POSITIVE_INFINITY, request.toManager ? reachesManager : reachesMonitor);
  const { code, output } = runCommand(ceph, command);
  return { code, output: btoa(output), message: '' };
};

const serve = async (client: Client, request: RadosRequest | RawCommandRequest): Promise<unknown> => {
  const { pool, process } = client;
  if (request.op === 'raw_command') return serveRawCommand(client, request);
  if ('name' in request) return pool.request(client, request.name, () => applyToObject(pool, request));
  if (request.op === 'list_images') return pool.request(client, 'rbd_directory', () => [...pool.images.keys()]);
  if (request.op === 'test_login') {
    const works = () =>
      pool.ceph.listReachable(process.host, { isRead: true }).length > 0 && pool.ceph.locate('rbd_directory').isActive;
    return (await poll(LOGIN_TIMEOUT_MS, works)) === true && isAuthorized(pool.ceph, client.login);
  }
  const isQuery = request.op === 'command';
  if (!isQuery) await sleep(world.random.between(...COMMIT_MS));
  await poll(Number.POSITIVE_INFINITY, () => pool.ceph.listReachable(process.host, { isRead: isQuery })[0]);
  if (request.op === 'command') return JSON.parse(runCommand(pool.ceph, request.command as unknown as Command).output);
  return void pool.blocklist.set(request.address, world.nowMs + request.seconds * 1_000);
};

export const runRadosClient: Program = async ({ argv, stdin, stdout }) => {
  const client = await connect(argv[5] ?? '');
  for await (const line of createInterface(stdin)) {
    const { id, ...request } = JSON.parse(line);
    const respond = (response: object) => stdout.write(`${JSON.stringify({ id, ...response })}\n`);
    void serve(client, request).then(
      (result) => respond({ result }),
      (error: unknown) => (error instanceof CephError ? respond({ error: error.message }) : Promise.reject(error)),
    );
  }
};

const getStartTime = ({ host, startedAtMs }: Process): string =>
  `${readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim()}:${Math.floor((startedAtMs - host.bootedAtMs) / 10)}`;

/** Returns the claim files whose process is alive. */
const listClaims = (host: Host, dir: string) =>
  readdirSync(dir).flatMap((id) => {
    const words = readFileSync(`${dir}/${id}`, 'utf8').trim().split(' ');
    const [deadline, run = '', , , pid, startTime, rule, heartbeat] = words;
    const process = host.processes.get(Number(pid));
    if (process === undefined || getStartTime(process) !== startTime) return [];
    return { deadlineMs: Number(deadline) * 10, run, process, rule, heartbeat };
  });

const withDeadline = <T>(step: Promise<T>): Promise<T> =>
  new Promise((resolve, reject) => {
    const timer = schedule(HEARTBEAT_TIMEOUT_MS, () => reject(new CephError('ETIMEDOUT', 'heartbeat failed')));
    step.then(resolve, reject).finally(() => cancel(timer));
  });

const saveDeadline = (self: Process, file: string, deadline: number): Promise<void> =>
  writeFile(file, `${`${deadline} ${self.pid} ${getStartTime(self)}`.padEnd(127)}\n`, {
    flag: existsSync(file) ? 'r+' : 'w',
  });

/** Sends heartbeats until no process needs them. */
const beat = async (client: Client): Promise<void> => {
  const { pool, process: self } = client;
  const [objectName = '', name = '', claimsDir = ''] = self.argv.slice(7);
  const request = <T>(apply: () => T): Promise<T> => withDeadline(pool.request(client, objectName, apply));
  let version: number | null = null;
  let staysUntilMs = 0;
  for (;;) {
    const object = version === null ? await request(() => pool.objects.get(objectName)) : undefined;
    const expected: number = version ?? object?.version ?? 0;
    const revoked: string[] = object === undefined ? [] : JSON.parse(object.text).revokedRuns;
    const nowMs = sinceBootMs();
    const claims = listClaims(self.host, claimsDir);
    const own = claims.filter(({ heartbeat }) => heartbeat === name);
    if (revoked.length > 0) staysUntilMs = nowMs + CONFIRMATION_MS;
    if (nowMs >= staysUntilMs && own.length === 0) return;
    for (const { run, process } of claims.filter((claim) => revoked.includes(claim.run))) {
      await writeFile(`${self.cwd}/revoked-${run}`, '');
      note(`the heartbeat program kills the revoked process ${run}`);
      process.kill();
    }
    const deadlines = own.flatMap(({ rule, deadlineMs }) =>
      rule === 'arbitrated' && deadlineMs !== NO_DEADLINE_MS ? deadlineMs : [],
    );
    const endMs = nowMs + CONFIRMATION_MS;
    const overhangMs = deadlines.length === 0 ? null : endMs - Math.max(...deadlines);
    version = await request(() => pool.writeIf(objectName, expected, JSON.stringify({ overhangMs, revokedRuns: [] })));
    if (version === null) continue;
    await saveDeadline(self, `${self.cwd}/${name}`, endMs / 10);
    await sleep(Math.max(0, nowMs + CONFIRM_EVERY_MS - sinceBootMs()));
  }
};

export const runHeartbeat: Program = async (self) => {
  const { host, argv, cwd } = self;
  const [conf = '', , , name = '', claimsDir = ''] = argv.slice(5);
  const twins = host.findProcesses('python3').filter((other) => other.argv[8] === name);
  if (twins.some(({ pid }) => pid < self.pid)) return;
  const file = `${cwd}/${name}`;
  await saveDeadline(self, file, (existsSync(file) && Number.parseInt(readFileSync(file, 'utf8'), 10)) || 0);
  while (listClaims(host, claimsDir).some(({ heartbeat }) => heartbeat === name)) {
    let client: Client | undefined;
    try {
      client = await withDeadline(connect(conf));
      return await beat(client);
    } catch (error) {
      if (!isFailure(error)) throw error;
      if (client !== undefined) client.isClosed = true;
      await sleep(world.random.between(50, 200));
    }
  }
};
