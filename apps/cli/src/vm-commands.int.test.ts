/**
 * Tests the VM commands end to end, on one real replica that is also a node and runs QEMU. The tests run in order and
 * share the VM "web".
 */
import { appendFile, mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { findQemusUnder, killQemusUnder } from '@quorate/agent/testing/test-node';
import { CreateApiTokenOutputSchema } from '@quorate/core/api/access';
import type { Vm, VmTask } from '@quorate/core/api/vms';
import type { QuorateEvent } from '@quorate/core/events/event';
import { ipv4ToNumber } from '@quorate/core/networks/network';
import { type AddressRange, compileFilter } from '@quorate/core/networks/network-rules';
import type { StateEntry } from '@quorate/core/networks/network-state';
import {
  createHost,
  createQuoratedHarness,
  type Daemon,
  type Host,
  type QuoratedHarness,
} from '@quorate/daemon/cli/testing/quorated';
import { installedQemu } from '@quorate/qemu/testing/installed';
import { TINY_GREETING, tinyGuestImage } from '@quorate/qemu/tiny-guest';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { runCommand } from './testing/run-command';

let quorated: QuoratedHarness;
let host: Host;
let daemon: Daemon;
let token: string;

const quorate = (line: string, input = '') =>
  runCommand(['--socket', join(host.dataDir, 's'), ...line.split(' ')], { now: Date.now, input });
const outputOf = async (line: string, input = ''): Promise<string> => {
  const { status, out, err } = await quorate(line, input);
  if (status !== 0) throw new Error(`quorate ${line} exited with ${status}: ${err}`);
  return out;
};
const errorOutput = async (line: string): Promise<string> => (await quorate(line)).err;
const getVm = async (name: string): Promise<Vm> => JSON.parse(await outputOf(`vm show ${name} --json`));
const getStatus = async (name: string) => (await getVm(name)).status;
const listVmNames = async (): Promise<string[]> =>
  JSON.parse(await outputOf('vm list --json')).items.map(({ metadata }: Vm) => metadata.fullName);
const listVolumes = async (name: string) =>
  (await readdir(host.dataDir, { recursive: true })).filter((file) => new RegExp(`/${name}-[0-9a-f]{8}-`).test(file));
const countVolumes = async (name: string) => (await listVolumes(name)).length;
const eventTypes = async (subject: string) =>
  ((await host.call('query', 'events.list', { subject })) as { events: QuorateEvent[] }).events.map(({ type }) => type);
/** Counts the boots of a VM by the greetings of the tiny guest in its console log. */
const bootCount = async (name: string) =>
  ((await host.call('query', 'vms.consoleLog', { name })) as { text: string }).text.split(TINY_GREETING).length - 1;
const restRequest = (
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
const createToken = async (role: string) =>
  CreateApiTokenOutputSchema.parse(await host.call('mutation', 'access.tokens.create', { name: role, role })).plaintext;

/**
 * Builds a minimal bootable ISO from 2 KiB sectors: the ISO 9660 primary volume descriptor, the El Torito boot record
 * and catalog, and the tiny guest.
 */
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
const SMALL_VM = '--image tiny --memory 16M --network none';

describe.skipIf(installedQemu === null)('quorate vm', () => {
  beforeAll(async () => {
    quorated = await createQuoratedHarness();
    host = await createHost(quorated.directory, { name: 'n1', address: '127.0.52.10' });
    await appendFile(host.configFile, 'node: { enabled: true, accel: tcg }\nvms: { quota_cpus: 4 }\n');
    daemon = quorated.serve(host.configFile);
    await daemon.ready();
    await host.call('mutation', 'access.init', { userName: 'ada', password: 'a password that is long enough' });
    token = await createToken('operator');
  });
  afterAll(async () => {
    killQemusUnder(quorated.directory);
    await quorated.remove();
  });

  it('creates a VM that boots, and does not expose its password in jobs, the audit log or logs', async () => {
    await expect.poll(() => outputOf('node list')).toMatch(/n1 +ready/);
    expect(await outputOf(`vm create web ${SMALL_VM} --user ada --password-stdin`, 'correct-horse\n')).toContain(
      'VM web is running on host n1',
    );
    expect(await getStatus('web')).toMatchObject({
      state: 'running',
      pid: findQemusUnder(host.dataDir)[0],
      task: null,
      failure: null,
    });
    await expect.poll(() => bootCount('web')).toBe(1);
    expect(await outputOf('vm list')).toMatch(/web +running +n1/);
    expect(
      (await outputOf('job list --json')) + (await outputOf('cluster audit list --json')) + daemon.stderr(),
    ).not.toMatch(/correct-horse|\$6\$/);
    expect(await outputOf('vm list --search nothing')).toContain('No results match');
  });

  it.each(['vm show web', 'export node n1', 'storage show local', 'network show default', 'image show tiny'])(
    'changes nothing when the YAML output of "%s" is applied',
    async (line) => {
      expect(await outputOf('apply -f -', await outputOf(`${line} -o yaml`))).toBe('No changes to 1 resource.\n');
    },
  );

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
    ['vm set web --ha', 'INVALID_INPUT'],
    ['vm snapshot revert web none --yes', 'NOT_FOUND'],
    ['vm delete web', 'CONFIRMATION_REQUIRED'],
    ['job enqueue vm.delete --payload {"name":"web"}', 'INVALID_INPUT'],
  ])('rejects "%s" with %s and leaves nothing behind', async (line, code) => {
    expect(await errorOutput(line)).toContain(`error ${code}`);
    expect([await listVmNames(), await countVolumes('other'), findQemusUnder(host.dataDir).length]).toEqual([
      ['web'],
      0,
      1,
    ]);
  });

  it('pauses, resets, resizes and edits a VM, and reverts it to a snapshot without a reboot', async () => {
    await outputOf('vm pause web');
    expect((await getStatus('web')).state).toBe('paused');
    await outputOf('vm resume web');
    await outputOf('vm reboot --force web');
    await expect.poll(() => bootCount('web')).toBe(2);
    await outputOf('vm resize web 8M');
    await outputOf('vm snapshot create web clean --memory');
    await outputOf('vm stop web');
    expect(await getStatus('web')).toMatchObject({
      state: 'stopped',
      pid: null,
      snapshots: [{ name: 'clean', hasMemory: true }],
    });
    expect(await errorOutput('vm pause web')).toContain('error VM_STATE');
    expect((await getStatus('web')).failure).toMatchObject({ kind: 'vm.pause', code: 'VM_STATE' });
    await outputOf('vm snapshot revert web clean --yes');
    await outputOf('vm set web --memory 32M');
    expect(await getStatus('web')).toMatchObject({
      state: 'running',
      isRestartNeeded: true,
      disks: [{ sizeBytes: 8 * 2 ** 20 }],
      failure: null,
    });
    expect(await bootCount('web')).toBe(2);
    // The request is rejected before it becomes a job.
    expect(await errorOutput('vm snapshot revert web clean --yes')).toContain(
      'Change the size with "quorate vm set web --cpus 1 --memory 16MiB"',
    );
    expect((await getStatus('web')).failure).toBeNull();
    await outputOf('vm snapshot delete web clean --yes');
    expect(await countVolumes('memory')).toBe(0);
  });

  it("shows the hint of a node's error with the failed job and with the VM", async () => {
    await outputOf('vm create damaged --memory 16M --network none --disk 1M --no-start');
    for (const file of await listVolumes('damaged')) await writeFile(join(host.dataDir, file), Buffer.alloc(2 ** 20));
    // Only the node reads a disk's header, and this hint is not the default of its error code.
    const hint = /to fix:? +Quorate does not create disk files/i;
    expect(await errorOutput('vm resize damaged 2M')).toMatch(hint);
    const jobId = (await getStatus('damaged')).failure?.jobId;
    expect(await errorOutput(`job wait ${jobId}`)).toMatch(hint);
    expect(await outputOf(`job show ${jobId}`)).toMatch(hint);
    expect(await outputOf('vm show damaged')).toMatch(hint);
    expect(await (await restRequest('GET', `/v1/jobs/${jobId}`)).json()).toMatchObject({
      error: { code: 'IMAGE_INVALID', hint: expect.stringContaining('Quorate does not create disk files') },
    });
    await outputOf('vm delete damaged --yes');
  });

  it('clones a running VM without restarting it', async () => {
    const { pid } = await getStatus('web');
    await outputOf('vm clone web twin --start');
    await expect.poll(() => bootCount('twin')).toBe(1);
    expect(await getStatus('web')).toMatchObject({ state: 'running', pid });
    await outputOf('vm delete twin --yes');
  });

  it('shows a failed and a pending shutdown, rejects a job during the shutdown, and lets a forced stop end it', async () => {
    await outputOf('vm create deaf --memory 16M --network none --disk 1M');
    expect(await errorOutput('vm stop deaf --timeout 100ms')).toContain('error VM_SHUTDOWN_TIMEOUT');
    expect(await outputOf('vm show deaf')).toMatch(/Failed change .*\(ShutdownTimeout\)/);
    expect(await errorOutput('vm wait deaf')).toContain('error VM_SHUTDOWN_TIMEOUT');
    expect(await host.call('query', 'vms.summary', undefined)).toMatchObject({
      tasks: [{ name: 'deaf', kind: 'vm.stop', isFailed: true }],
    });
    await outputOf('vm stop deaf --no-wait');
    expect(await outputOf('vm list --state running')).toMatch(/deaf +running \(shutting down\)/);
    expect(await host.call('query', 'vms.summary', undefined)).toMatchObject({
      tasks: [{ name: 'deaf', kind: 'vm.stop', isFailed: false }],
    });
    expect(await errorOutput('vm reboot --force deaf')).toContain('error VM_BUSY');
    await outputOf('vm stop deaf --force --no-wait');
    await outputOf('vm wait deaf');
    expect(await getStatus('deaf')).toMatchObject({ state: 'stopped', task: null, failure: null });
  });

  it('clones a stopped VM with its labels, and only once for a retried request', async () => {
    await outputOf('vm label deaf app=test');
    const clone = () => restRequest('POST', '/v1/vms/deaf/clone', { body: { as: 'copy' }, key: 'k' });
    const first = await clone();
    const task = (await first.json()) as VmTask;
    expect([first.status, await (await clone()).json()]).toEqual([202, task]);
    await outputOf(`job wait ${task.jobId}`);
    expect([await getStatus('copy'), await getStatus('deaf')]).toMatchObject([
      { state: 'stopped', task: null },
      { task: null, failure: null },
    ]);
    expect(await outputOf('vm list -l app=test')).toMatch(/^copy .*\ndeaf /m);
    expect(await (await restRequest('DELETE', '/v1/vms/copy')).json()).toMatchObject({ code: 'CONFIRMATION_REQUIRED' });
    for (const name of ['copy', 'deaf']) await outputOf(`vm delete ${name} --yes`);
    expect([await listVmNames(), await countVolumes('copy'), await countVolumes('deaf')]).toEqual([['web'], 0, 0]);
  });

  it('creates one VM, one job and one audit entry for concurrent requests with the same idempotency key', async () => {
    const create = async (name: string, key?: string) => {
      const response = await restRequest('POST', '/v1/vms', {
        body: { metadata: { name }, spec: { memory: '16MiB', powerState: 'stopped', nics: [] } },
        ...(key && { key }),
      });
      return { status: response.status, task: (await response.json()) as VmTask };
    };
    const withSameKey = await Promise.all([create('twin', 'a-click'), create('twin', 'a-click')]);
    expect([withSameKey[0].status, withSameKey[1], await create('twin', 'a-click')]).toEqual([
      202,
      withSameKey[0],
      withSameKey[0],
    ]);
    const withoutKey = await Promise.all([create('rival'), create('rival')]);
    expect(withoutKey.map(({ status }) => status).sort()).toEqual([202, 409]);
    const { entries } = (await host.call('query', 'audit.list', { action: 'vms.create' })) as {
      entries: { target: string; result: string }[];
    };
    const auditResults = entries.flatMap(({ target, result }) =>
      ['twin', 'rival'].includes(target) ? [`${target} ${result}`] : [],
    );
    expect(auditResults.sort()).toEqual(['rival done', 'rival refused', 'twin done']);
    for (const { task } of [withSameKey[0], ...withoutKey.filter(({ status }) => status === 202)]) {
      await outputOf(`job wait ${task.jobId}`);
      await outputOf(`vm delete ${task.name} --yes`);
    }
  });

  it('boots from an ISO if the disk is empty, and prevents deleting the attached image', {
    tags: ['extended'],
  }, async () => {
    const file = join(quorated.directory, 'boot.iso');
    await writeFile(file, bootableIso());
    await outputOf(`image create boot --file ${file}`);
    await outputOf('vm create setup --iso boot --disk 1M --memory 16M --network none');
    await expect.poll(() => bootCount('setup')).toBe(1);
    expect(await errorOutput('image delete boot --yes')).toContain('error IN_USE');
    await outputOf('vm set setup --iso none');
    const { spec, status } = await getVm('setup');
    expect([spec.iso, status.isRestartNeeded]).toEqual([undefined, false]);
    await outputOf('vm delete setup --yes');
  });

  it('gives a viewer read-only access, and forbids an operator to manage pools and networks', async () => {
    const viewer = await createToken('viewer');
    const httpStatus = async (...args: Parameters<typeof restRequest>) => (await restRequest(...args)).status;
    expect([
      await httpStatus('GET', '/v1/vms/web', { as: viewer }),
      await httpStatus('GET', '/v1/vms/web/console-log', { as: viewer }),
      await httpStatus('POST', '/v1/vms/web/stop', { as: viewer, body: {} }),
      await httpStatus('POST', '/v1/pools', {
        body: { metadata: { name: 'mine' }, spec: { path: '/srv/mine', nodes: ['n1'] } },
      }),
      await httpStatus('POST', '/v1/networks', { body: { metadata: { name: 'mine' } } }),
      await httpStatus('PATCH', '/v1/networks/default', { body: { spec: { rules: { allow: ['api'], deny: [] } } } }),
    ]).toEqual([200, 403, 403, 403, 403, 403]);
  });

  it("sends the replica's ports and the rules of a network to the node", async () => {
    const filter = async () => {
      const { replicas } = JSON.parse(await readFile(join(host.dataDir, 'node/networks/reports.json'), 'utf8'));
      return compileFilter(replicas[0].endpoints, []);
    };
    const readRules = async () => {
      const text = await readFile(join(host.dataDir, 'node/networks/states/default.jsonl'), 'utf8');
      const entries: StateEntry[] = text
        .trim()
        .split('\n')
        .flatMap((line) => JSON.parse(line).put);
      return entries.filter((entry) => entry.type === 'overlay').at(-1)?.rules;
    };
    const isReplica = ({ first, last }: AddressRange) => first === ipv4ToNumber('127.0.52.10') && last === first;
    const blockedPorts = async () =>
      new Set((await filter()).blocked.filter(({ ranges }) => ranges.some(isReplica)).flatMap(({ ports }) => ports));
    await expect.poll(async () => (await blockedPorts()).size).toBe(4);
    // A node receives only the networks of its VMs.
    await outputOf('vm create attached --image tiny --memory 16M --no-start');
    expect(await errorOutput('network set default')).toContain('no changes were specified');
    expect(await outputOf('network set default --allow api --deny 192.0.2.0/24')).toContain(
      'allow: api\ndeny: 192.0.2.0/24',
    );
    await expect.poll(readRules).toEqual({ allow: ['api'], deny: ['192.0.2.0/24'] });
    await outputOf('network set default --clear-rules');
    await expect.poll(readRules).toEqual({ allow: [], deny: [] });
    await outputOf('vm delete attached --yes');
  });

  it('removes a new VM if its disk cannot be created or its creation is canceled', async () => {
    const path = join(quorated.directory, 'gone');
    await mkdir(path);
    await outputOf(`storage create gone --node n1 --path ${path}`);
    await rm(path, { recursive: true });
    expect(await errorOutput('vm create other --pool gone --network none')).toContain('error POOL_UNUSABLE');
    expect(await listVmNames()).toEqual(['web']);
    await outputOf('job queue set --pause vms');
    await outputOf(`job cancel ${(await outputOf(`vm create never ${SMALL_VM} --no-wait`)).trim()}`);
    await outputOf('job queue set --resume vms');
    await expect.poll(listVmNames).toEqual(['web']);
  });

  it('adopts the QEMU process after a daemon crash, reports when QEMU dies, and cleans up on deletion', {
    tags: ['extended'],
  }, async () => {
    const { pid } = await getStatus('web');
    daemon.signal('SIGKILL');
    await daemon.exited;
    daemon = quorated.serve(host.configFile);
    await daemon.ready();
    // The log comes from the node, so it is available once the agent has connected.
    await expect.poll(async () => (await quorate('vm logs web')).status).toBe(0);
    expect(await getStatus('web')).toMatchObject({ state: 'running', pid });
    process.kill(pid ?? Number.NaN, 'SIGKILL');
    await expect.poll(() => eventTypes('web')).toContain('vm.failed');
    expect((await getStatus('web')).state).toBe('crashed');
    await outputOf('vm start web');
    const metrics = async () => (await restRequest('GET', '/metrics')).text();
    await expect.poll(metrics).toMatch(/quorate_vm_memory_bytes\{vm="web",node="n1"\} [1-9]/);
    await expect
      .poll(metrics, { timeout: 30_000, interval: 500 })
      .toMatch(/quorate_vm_disk_read_bytes_total\{vm="web",node="n1"\} [1-9]/);
    expect(await metrics()).toMatch(/quorate_vm_cpu_seconds_total\{vm="web",node="n1"\} [\d.]*[1-9]/);
    await outputOf('vm delete web --yes');
    expect([await listVmNames(), await countVolumes('web'), findQemusUnder(host.dataDir)]).toEqual([[], 0, []]);
  });
});
