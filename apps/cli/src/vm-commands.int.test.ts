/** Machines from the command line down to QEMU, on one real replica that is a node. */
import { appendFile, mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { killQemusBelow, qemusBelow } from '@quorate/agent/testing/machines';
import { CreateApiTokenOutputSchema } from '@quorate/core/api/access';
import type { Vm, VmTask } from '@quorate/core/api/vms';
import { numberOf } from '@quorate/core/compute/network';
import type { AddressRange, GuestFilter } from '@quorate/core/compute/network-rules';
import type { QuorateEvent } from '@quorate/core/events/event';
import { createHost, type Daemon, type Host, openQuorated, type Quorated } from '@quorate/daemon/cli/testing/quorated';
import { qemuHere } from '@quorate/qemu/testing/installed';
import { TINY_GREETING, tinyGuestImage } from '@quorate/qemu/tiny-guest';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { runCommand } from './testing/run-command';

let quorated: Quorated;
let host: Host;
let daemon: Daemon;
let token: string;

const quorate = (line: string, input = '') =>
  runCommand(['--socket', join(host.dataDir, 's'), ...line.split(' ')], { now: Date.now, input });
const said = async (line: string, input = ''): Promise<string> => {
  const { status, out, err } = await quorate(line, input);
  if (status !== 0) throw new Error(`quorate ${line} ended with ${status}: ${err}`);
  return out;
};
const refused = async (line: string): Promise<string> => (await quorate(line)).err;
const shown = async (name: string): Promise<Vm> => JSON.parse(await said(`vm show ${name} --json`));
const names = async (): Promise<string[]> => JSON.parse(await said('vm list --json')).vms.map(({ name }: Vm) => name);
const volumes = async (name: string) =>
  (await readdir(host.dataDir, { recursive: true })).filter((file) => new RegExp(`/${name}-[0-9a-f]{8}-`).test(file))
    .length;
const eventsOf = async (subject: string) =>
  ((await host.call('query', 'events.list', { subject })) as { events: QuorateEvent[] }).events.map(({ type }) => type);
const greetings = async (name: string) =>
  ((await host.call('query', 'vms.consoleLog', { name })) as { text: string }).text.split(TINY_GREETING).length - 1;
const rest = (
  method: string,
  path: string,
  { body, key, as = token }: { body?: object; key?: string; as?: string } = {},
) =>
  fetch(`http://${host.address}:8080${path}`, {
    method,
    headers: {
      authorization: `Bearer ${as}`,
      ...(body && { 'content-type': 'application/json' }),
      ...(key && { 'idempotency-key': key }),
    },
    ...(body && { body: JSON.stringify(body) }),
  });
const tokenFor = async (role: string) =>
  CreateApiTokenOutputSchema.parse(await host.call('mutation', 'access.tokens.create', { name: role, role })).plaintext;

/** The least that firmware boots: ISO 9660's first descriptor, El Torito's record and catalogue, and the tiny guest, in sectors of 2 KiB. */
const bootableIso = (): Buffer => {
  const iso = Buffer.alloc(2 ** 20);
  const sector = (number: number) => iso.subarray(number * 2_048);
  sector(16).write('\x01CD001\x01');
  sector(17).write('\x00CD001\x01EL TORITO SPECIFICATION');
  sector(17).writeUInt32LE(19, 0x47);
  sector(19).write(`01${'00'.repeat(27)}aa5555aa880000000000010014`, 'hex');
  tinyGuestImage().copy(sector(20), 0, 0, 512);
  return iso;
};
const SMALL = '--image tiny --memory 16M --network none';

describe.skipIf(qemuHere === null)('quorate vm', () => {
  beforeAll(async () => {
    quorated = await openQuorated();
    host = await createHost(quorated.directory, { name: 'n1', address: '127.0.52.10' });
    await appendFile(host.configFile, 'node: { enabled: true, accel: tcg }\nvms: { quota_cpus: 4 }\n');
    daemon = quorated.serve(host.configFile);
    await daemon.ready();
    await host.call('mutation', 'access.init', { userName: 'ada', password: 'a password that is long enough' });
    token = await tokenFor('operator');
  });
  afterAll(async () => {
    killQemusBelow(quorated.directory);
    await quorated.remove();
  });

  it('makes a machine whose process runs and speaks, and keeps its password nowhere', async () => {
    await expect.poll(() => said('node list')).toMatch(/n1 +ready/);
    expect(await said(`vm create web ${SMALL} --user ada --password-stdin`, 'correct-horse\n')).toContain(
      'VM web is running on node n1',
    );
    expect(await shown('web')).toMatchObject({
      state: 'running',
      pid: qemusBelow(host.dataDir)[0],
      task: null,
      failure: null,
    });
    await expect.poll(() => greetings('web')).toBe(1);
    expect(await said('vm list')).toMatch(/web +running +n1/);
    expect((await said('job list --json')) + (await said('audit list --json')) + daemon.stderr()).not.toMatch(
      /correct-horse|\$6\$/,
    );
    expect(await said('vm list --search nothing')).toContain('No results match');
  });

  it.each([
    ['vm create a,b', 'INVALID_INPUT'],
    ['vm create web', 'CONFLICT'],
    ['vm create other --image none', 'NOT_FOUND'],
    ['vm create other --iso tiny', 'IMAGE_INVALID'],
    ['vm create other --node n9', 'NOT_FOUND'],
    ['vm create other --pool none', 'NOT_FOUND'],
    ['vm create other --network nowhere', 'NOT_FOUND'],
    ['vm create other --memory 3T', 'NODE_UNSCHEDULABLE'],
    ['vm create other --memory much', 'INVALID_INPUT'],
    ['vm create other --cpus 4', 'QUOTA_EXCEEDED'],
    ['vm create other --ha', 'INVALID_INPUT'],
    ['vm resize web 1M', 'INVALID_INPUT'],
    ['vm clone web other', 'VM_STATE'],
    ['vm set web --ha', 'VM_STATE'],
    ['vm snapshot revert web none --yes', 'NOT_FOUND'],
    ['vm delete web', 'CONFIRMATION_REQUIRED'],
    ['job enqueue vm.delete --payload {"name":"web"}', 'INVALID_INPUT'],
  ])('refuses "%s" with %s, and leaves nothing behind', async (line, code) => {
    expect(await refused(line)).toContain(`error ${code}`);
    expect([await names(), await volumes('other'), qemusBelow(host.dataDir).length]).toEqual([['web'], 0, 1]);
  });

  it('pauses, resets, grows and edits it, and brings it back to a snapshot without a boot', async () => {
    await said('vm pause web');
    expect((await shown('web')).state).toBe('paused');
    await said('vm resume web');
    await said('vm reset web');
    await expect.poll(() => greetings('web')).toBe(2);
    await said('vm resize web 8M');
    await said('vm snapshot create web clean');
    await said('vm stop web');
    expect(await shown('web')).toMatchObject({
      state: 'stopped',
      pid: null,
      snapshots: [{ name: 'clean', hasMemory: true }],
    });
    expect(await refused('vm pause web')).toContain('error VM_STATE');
    expect((await shown('web')).failure).toMatchObject({ kind: 'vm.pause', code: 'VM_STATE' });
    await said('vm snapshot revert web clean --yes');
    await said('vm set web --memory 32M');
    expect(await shown('web')).toMatchObject({
      state: 'running',
      isRestartNeeded: true,
      disks: [{ sizeBytes: 8 * 2 ** 20 }],
      failure: null,
    });
    expect(await greetings('web')).toBe(2);
    // The hint comes from the node and passes through the job record.
    const hint = /to fix:? +Change the VM to/i;
    expect(await refused('vm snapshot revert web clean --yes')).toMatch(hint);
    const jobId = (await shown('web')).failure?.jobId;
    for (const text of [await refused(`job wait ${jobId}`), await said(`job show ${jobId}`), await said('vm show web')])
      expect(text).toMatch(hint);
    expect(await (await rest('GET', `/v1/jobs/${jobId}`)).json()).toMatchObject({
      error: { code: 'VM_STATE', hint: expect.stringContaining('Change the VM') },
    });
    await said('vm snapshot delete web clean --yes');
  });

  it('lets one job work on a machine, and a stop by force take over from a stop that waits', async () => {
    await said('vm create deaf --memory 16M --network none --disk 1M');
    expect(await refused('vm stop deaf --timeout 100ms')).toContain('error VM_SHUTDOWN_TIMEOUT');
    const waiting = (await said('vm stop deaf --no-wait')).trim();
    expect(await refused('vm start deaf')).toContain('error VM_BUSY');
    await said('vm stop deaf --force');
    await quorate(`job wait ${waiting}`);
    expect(await shown('deaf')).toMatchObject({ state: 'stopped', task: null, failure: null });
  });

  it('copies one that is stopped; a request that is repeated makes one machine', async () => {
    const clone = () => rest('POST', '/v1/vms/deaf/clone', { body: { as: 'copy' }, key: 'k' });
    const first = await clone();
    const task = (await first.json()) as VmTask;
    expect([first.status, await (await clone()).json()]).toEqual([202, task]);
    await said(`job wait ${task.jobId}`);
    expect([await shown('copy'), await shown('deaf')]).toMatchObject([
      { state: 'stopped', task: null },
      { task: null, failure: null },
    ]);
    expect(await (await rest('DELETE', '/v1/vms/copy')).json()).toMatchObject({ code: 'CONFIRMATION_REQUIRED' });
    for (const name of ['copy', 'deaf']) await said(`vm delete ${name} --yes`);
    expect([await names(), await volumes('copy'), await volumes('deaf')]).toEqual([['web'], 0, 0]);
  });

  it('creates one VM, one job and one audit entry for concurrent requests with the same idempotency key', async () => {
    const create = async (name: string, key?: string) => {
      const answer = await rest('POST', '/v1/vms', {
        body: { name, memoryBytes: 2 ** 24, start: false, nics: [] },
        ...(key && { key }),
      });
      return { status: answer.status, task: (await answer.json()) as VmTask };
    };
    const same = await Promise.all([create('twin', 'a-click'), create('twin', 'a-click')]);
    expect([same[0].status, same[1], await create('twin', 'a-click')]).toEqual([202, same[0], same[0]]);
    const rivals = await Promise.all([create('rival'), create('rival')]);
    expect(rivals.map(({ status }) => status).sort()).toEqual([202, 409]);
    const { entries } = (await host.call('query', 'audit.list', { action: 'vms.create' })) as {
      entries: { target: string; result: string }[];
    };
    const told = entries.flatMap(({ target, result }) =>
      ['twin', 'rival'].includes(target) ? [`${target} ${result}`] : [],
    );
    expect(told.sort()).toEqual(['rival done', 'rival refused', 'twin done']);
    for (const { task } of [same[0], ...rivals.filter(({ status }) => status === 202)]) {
      await said(`job wait ${task.jobId}`);
      await said(`vm delete ${task.name} --yes`);
    }
  });

  it('boots from an ISO while its disk is empty; the image stays as long as it is in a drive', async () => {
    const file = join(quorated.directory, 'boot.iso');
    await writeFile(file, bootableIso());
    await said(`image create boot --file ${file}`);
    await said('vm create setup --iso boot --disk 1M --memory 16M --network none');
    await expect.poll(() => greetings('setup')).toBe(1);
    expect(await refused('image delete boot --yes')).toContain('error IN_USE');
    await said('vm set setup --iso none');
    expect(await shown('setup')).toMatchObject({ iso: null, isRestartNeeded: true });
    await said('vm delete setup --yes');
  });

  it('lets a viewer look and nothing else, and an operator make no pool or network', async () => {
    const viewer = await tokenFor('viewer');
    const statusOf = async (...asked: Parameters<typeof rest>) => (await rest(...asked)).status;
    expect([
      await statusOf('GET', '/v1/vms/web', { as: viewer }),
      await statusOf('GET', '/v1/vms/web/console-log', { as: viewer }),
      await statusOf('POST', '/v1/vms/web/stop', { as: viewer, body: {} }),
      await statusOf('POST', '/v1/storage-pools', { body: { name: 'mine', path: '/srv/mine', nodes: ['n1'] } }),
      await statusOf('POST', '/v1/networks', { body: { name: 'mine' } }),
      await statusOf('PUT', '/v1/networks/default/rules', { body: { allow: ['api'], deny: [] } }),
    ]).toEqual([200, 403, 403, 403, 403, 403]);
  });

  it("sends the replica's ports and the rules of a network to the node", async () => {
    const filter = async (): Promise<GuestFilter> =>
      JSON.parse(await readFile(join(host.dataDir, 'node/networks/filter.json'), 'utf8'));
    const isReplica = ({ first, last }: AddressRange) => first === numberOf('127.0.52.10') && last === first;
    const blockedPorts = async () =>
      new Set((await filter()).blocked.filter(({ ranges }) => ranges.some(isReplica)).flatMap(({ ports }) => ports));
    await expect.poll(async () => (await blockedPorts()).size).toBe(4);
    expect(await refused('network set-rules default')).toContain('--clear');
    expect(await said('network set-rules default --allow api --deny 192.0.2.0/24')).toContain(
      'allow: api\ndeny: 192.0.2.0/24',
    );
    await expect
      .poll(async () => (await filter()).networks[0]?.rules.at(-1))
      .toMatchObject({ first: numberOf('192.0.2.0'), isAllowed: false });
    await said('network set-rules default --clear');
    await expect.poll(async () => (await filter()).networks[0]?.rules).toEqual([]);
  });

  it('takes out again a machine whose disk is refused, or whose making was cancelled', async () => {
    const path = join(quorated.directory, 'gone');
    await mkdir(path);
    await said(`pool create gone --node n1 --path ${path}`);
    await rm(path, { recursive: true });
    expect(await refused('vm create other --pool gone --network none')).toContain('error POOL_UNUSABLE');
    expect(await names()).toEqual(['web']);
    await said('queue pause machines');
    await said(`job cancel ${(await said(`vm create never ${SMALL} --no-wait`)).trim()}`);
    await said('queue resume machines');
    await expect.poll(names).toEqual(['web']);
  });

  it('finds the same process after the daemon was killed, tells when that dies, and leaves nothing when it is deleted', {
    tags: ['extended'],
  }, async () => {
    const { pid } = await shown('web');
    daemon.signal('SIGKILL');
    await daemon.ended;
    daemon = quorated.serve(host.configFile);
    await daemon.ready();
    await expect.poll(() => shown('web')).toMatchObject({ state: 'running', pid });
    process.kill(pid ?? Number.NaN, 'SIGKILL');
    await expect.poll(() => eventsOf('web')).toContain('vm.failed');
    expect((await shown('web')).state).toBe('crashed');
    await said('vm start web');
    const metrics = async () => (await rest('GET', '/metrics')).text();
    await expect.poll(metrics).toMatch(/quorate_vm_memory_bytes\{vm="web",node="n1"\} [1-9]/);
    await expect
      .poll(metrics, { timeout: 30_000, interval: 500 })
      .toMatch(/quorate_vm_disk_read_bytes_total\{vm="web",node="n1"\} [1-9]/);
    expect(await metrics()).toMatch(/quorate_vm_cpu_seconds_total\{vm="web",node="n1"\} [\d.]*[1-9]/);
    await said('vm delete web --yes');
    expect([await names(), await volumes('web'), qemusBelow(host.dataDir)]).toEqual([[], 0, []]);
  });
});
