/** Reboot, shutdown and cordoning from the command line, on one real replica that runs QEMU. */
// @module-tag extended
import { appendFile, mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { findQemusUnder, killQemusUnder } from '@quorate/agent/testing/test-node';
import type { Vm } from '@quorate/core/api/vms';
import type { QuorateEvent } from '@quorate/core/events/event';
import {
  createHost,
  createQuoratedHarness,
  type Daemon,
  type Host,
  type QuoratedHarness,
} from '@quorate/daemon/cli/testing/quorated';
import { installedQemu } from '@quorate/qemu/testing/installed';
import { TINY_GREETING } from '@quorate/qemu/tiny-guest';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { runCommand } from './testing/run-command';

const LONG_WAIT = { timeout: 45_000 };
const SMALL_VM = '--image tiny --memory 16M --network none';

let quorated: QuoratedHarness;
let host: Host;
let daemon: Daemon;

const quorate = (line: string) =>
  runCommand(['--socket', join(host.dataDir, 's'), ...line.split(' ')], { now: Date.now });
const outputOf = async (line: string): Promise<string> => {
  const { status, out, err } = await quorate(line);
  if (status !== 0) throw new Error(`quorate ${line} exited with ${status}: ${err}`);
  return out;
};
const getVm = async (name: string): Promise<Vm> => JSON.parse(await outputOf(`vm get ${name} -o json`));
const getStatus = async (name: string) => (await getVm(name)).status;
const bootCount = async (name: string): Promise<number> =>
  (await outputOf(`vm logs ${name}`)).split(TINY_GREETING).length - 1;
const eventTypes = async (subject: string) =>
  ((await host.call('query', 'events.list', { subject })) as { events: QuorateEvent[] }).events.map(({ type }) => type);
const auditResults = async (action: string) =>
  (
    (await host.call('query', 'audit.list', { action })) as { entries: { target: string; result: string }[] }
  ).entries.map(({ target, result }) => `${target} ${result}`);

const startDaemon = async (env: Record<string, string> = {}): Promise<void> => {
  daemon = quorated.serve(host.configFile, env);
  await daemon.ready();
};

describe.skipIf(installedQemu === null)('VM power commands', () => {
  beforeAll(async () => {
    quorated = await createQuoratedHarness();
    host = await createHost(quorated.directory, { name: 'n1', address: '127.0.52.38' });
    await appendFile(host.configFile, 'node: { enabled: true, accel: tcg }\n');
    await startDaemon();
    await host.call('mutation', 'access.init', { userName: 'ada', password: 'a password that is long enough' });
    await vi.waitFor(async () => expect(await outputOf('node ls')).toMatch(/n1 +ready/), LONG_WAIT);
    await outputOf(`vm create web ${SMALL_VM}`);
    await vi.waitFor(async () => expect(await bootCount('web')).toBe(1), LONG_WAIT);
  });
  afterAll(async () => {
    killQemusUnder(quorated.directory);
    await quorated.remove();
  });

  it('reboots a VM into a new process that has the pending changes', async () => {
    await outputOf('vm set web --memory 32M');
    const before = await getStatus('web');
    expect(before.isRestartNeeded).toBe(true);
    expect(await outputOf('vm reboot web')).toBe('VM web was rebooted on host n1.\n');
    const after = await getStatus('web');
    expect(after).toMatchObject({ state: 'running', isRestartNeeded: false, task: null, failure: null });
    expect(after.pid).not.toBe(before.pid);
    await expect.poll(() => bootCount('web'), LONG_WAIT).toBe(2);
    await expect.poll(() => eventTypes('web')).toContain('vm.rebooted');
    expect(await auditResults('vms.reboot')).toEqual(['web done']);
  });

  it('leaves a VM running if its guest ignores the shutdown, and lets poweroff interrupt a reboot', async () => {
    await outputOf('vm create stuck --memory 16M --network none --disk 1M');
    const { pid } = await getStatus('stuck');
    for (const verb of ['reboot', 'shutdown']) {
      expect(await quorate(`vm ${verb} stuck --timeout 100ms`)).toMatchObject({
        status: 65,
        err: expect.stringContaining('error VM_SHUTDOWN_TIMEOUT'),
      });
      expect(await getStatus('stuck')).toMatchObject({ state: 'running', pid });
    }
    const jobId = (await outputOf('vm restart stuck --no-wait')).trim();
    await outputOf('vm stop --force stuck');
    await quorate(`job wait ${jobId}`);
    expect(await getStatus('stuck')).toMatchObject({ state: 'stopped', task: null });
    expect((await quorate('vm reboot stuck')).err).toContain(
      'error VM_STATE: VM stuck cannot be rebooted because it is not running',
    );
    await outputOf('vm rm stuck --force');
  });

  it('reboots a VM that has high availability', async () => {
    const path = join(quorated.directory, 'shared');
    await mkdir(path);
    await outputOf(`storage create shared --node n1 --path ${path} --shared`);
    await outputOf(`vm create db ${SMALL_VM} --ha`);
    await expect.poll(() => bootCount('db'), LONG_WAIT).toBe(1);
    await outputOf('vm reboot db');
    await expect.poll(() => bootCount('db'), LONG_WAIT).toBe(2);
    expect(await getVm('db')).toMatchObject({ spec: { ha: true }, status: { state: 'running', failure: null } });
    expect(await eventTypes('db')).not.toContain('vm.restarted');
    await outputOf('vm delete db -y');
  });

  it('places no new VM on a cordoned node, whose own VMs keep running and can start again', async () => {
    const { pid } = await getStatus('web');
    expect(await outputOf('host set --unschedulable n1')).toContain('Host n1 accepts no new VMs.');
    expect(await outputOf('node get')).toMatch(/n1 +cordoned/);
    expect(await outputOf('status')).toMatch(/VMs +1 \(1 running\)/);
    expect(await outputOf('status -o wide')).toMatch(
      /1 VM is not protected[\s\S]*web on n1: HA is disabled[\s\S]*web: no backup/,
    );
    expect(await getStatus('web')).toMatchObject({ state: 'running', pid });
    expect((await quorate(`vm create other ${SMALL_VM}`)).err).toContain('n1 accepts no new VMs');
    await outputOf('vm stop web');
    await outputOf('vm start web');
    await expect.poll(() => bootCount('web'), LONG_WAIT).toBe(3);
    expect(await outputOf('host set --schedulable n1')).toContain('(state: ready)');
    expect(await eventTypes('n1')).toEqual(expect.arrayContaining(['node.cordoned', 'node.uncordoned']));
    expect(await auditResults('nodes.cordon')).toEqual(['n1 done']);
  });

  it('lists, opens and stops a VM through the agent while the daemon is frozen', { timeout: 120_000 }, async () => {
    await outputOf(`vm create local ${SMALL_VM}`);
    onTestFinished(() => daemon.signal('SIGCONT'));
    daemon.signal('SIGSTOP');
    const [listed, json] = await Promise.all([quorate('vm list'), quorate('vm list -o json')]);
    expect(listed.out).toMatch(/local +running[\s\S]*Only the VMs of this host are shown/);
    expect(listed.err).toContain('no replica responds on this host');
    expect(JSON.parse(json.err).hint).toContain('quorate vm list --local');

    let shown = '';
    const raw = (onKeys: (bytes: Buffer) => void) => ({
      write: async (bytes: Uint8Array) => {
        shown += bytes;
        if (shown.includes(TINY_GREETING)) onKeys(Buffer.from([0x1d]));
      },
      release: () => undefined,
    });
    const args = ['--socket', join(host.dataDir, 's'), 'vm', 'console', 'local', '--local'];
    expect((await runCommand(args, { raw })).status).toBe(0);
    expect(await outputOf('vm stop local')).toContain('VM local is stopped on this host');

    daemon.signal('SIGCONT');
    await expect.poll(() => eventTypes('local'), LONG_WAIT).toContain('vm.stopped');
    expect((await getStatus('local')).state).toBe('powered-off');
  });

  it.each(['reboot.stopped', 'reboot.started'])(
    'finishes a reboot exactly once if the replica is killed at %s',
    { timeout: 120_000 },
    async (failpoint) => {
      const boots = await bootCount('web');
      daemon.signal('SIGKILL');
      await daemon.exited;
      await startDaemon({ QUORATE_FAILPOINT: failpoint });
      // The log comes from the node, so it is available once the agent has connected.
      await expect.poll(async () => (await quorate('vm logs web')).status, LONG_WAIT).toBe(0);
      const jobId = (await outputOf('vm reboot web --no-wait')).trim();
      expect(await daemon.exited).toBe('SIGKILL');
      const survivors = findQemusUnder(host.dataDir);
      expect(survivors).toHaveLength(failpoint === 'reboot.started' ? 1 : 0);
      await startDaemon();
      await outputOf(`job wait ${jobId}`);
      expect(await getStatus('web')).toMatchObject({
        state: 'running',
        pid: survivors[0] ?? expect.any(Number),
        task: null,
        failure: null,
      });
      await expect.poll(() => bootCount('web'), LONG_WAIT).toBe(boots + 1);
    },
  );
});
