/** These tests use fake systemd commands. The installation tests run the launcher under a real systemd. */

import { execFileSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { VmSpec } from '@quorate/core/vms/vm';
import { describe, expect, it, onTestFinished } from 'vitest';
import type { LaunchOptions } from './launcher';
import { unitLauncher } from './unit-launcher';

/** Sets up a fake systemd that queues every start and never runs it, as happens while the daemon's unit is stopping. */
const setUp = () => {
  const dir = mkdtempSync(join(tmpdir(), 'quorate-units-'));
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  const log = join(dir, 'calls');
  writeFileSync(join(dir, 'systemctl'), `#!/bin/sh\necho "systemctl $*" >> ${log}\n`, { mode: 0o755 });
  writeFileSync(
    join(dir, 'systemd-run'),
    `#!/bin/sh\necho "$*" > ${log}.arguments\necho "systemd-run $1" >> ${log}\n[ "$1" = --no-block ] || exec sleep 600\n`,
    { mode: 0o755 },
  );
  const agent = new AbortController();
  const start = new AbortController();
  const launcher = unitLauncher({
    searchPath: `${dir}:/usr/bin:/bin`,
    version: '7.2.0',
    unit: 'quorated.service',
    users: null,
    agentDir: dir,
    signal: agent.signal,
  });
  const hardware = { cpus: 1, memoryBytes: 2 ** 24, disks: [], iso: null, seed: null, nics: [] };
  const spec: VmSpec = {
    id: randomUUID(),
    name: 'web',
    project: 'default',
    ...hardware,
    ha: false,
    startOrder: 1,
    snapshots: [],
    createdAt: '',
    createdBy: '',
  };
  return {
    agent,
    start,
    calls: () => (existsSync(log) ? readFileSync(log, 'utf8').split('\n').slice(0, -1) : []),
    readArguments: () => readFileSync(`${log}.arguments`, 'utf8'),
    startVm: (changes: Partial<VmSpec> = {}, others: LaunchOptions['others'] = []) =>
      launcher.launch({
        spec: { ...spec, ...changes },
        name: 'quorate-vm-web',
        dir,
        command: ['qemu'],
        sandbox: {},
        others,
        signal: start.signal,
      }),
    startHelper: () => launcher.helper({ name: 'guard', file: '/bin/sh', args: [], cwd: dir, logPath: log }),
  };
};

it("orders a VM so that it stops after the migrations of a host shutdown, and before Ceph's units", async () => {
  const host = setUp();
  const starting = host.startVm();
  await expect.poll(host.calls).toHaveLength(1);
  host.start.abort(new Error('stopping'));
  await expect(starting).rejects.toThrow('stopping');
  expect(host.readArguments()).toMatch(/--property=After=[^=]* quorate-ceph\.target /);
  expect(host.readArguments()).toContain('--property=Before=quorate-evacuate.service');
});

it('lets a shell expand the exit status of a VM, which systemd 257 no longer does after a daemon-reload', async () => {
  const host = setUp();
  const starting = host.startVm();
  await expect.poll(host.calls).toHaveLength(1);
  host.start.abort(new Error('stopping'));
  await expect(starting).rejects.toThrow('stopping');
  const [, file = '', script = ''] = /ExecStopPost=-(\S+) -c "([^"]+)"/.exec(host.readArguments()) ?? [];
  const env = { SERVICE_RESULT: 'signal', EXIT_CODE: 'killed', EXIT_STATUS: 'KILL' };
  const output = execFileSync(file, ['-c', script], { env, encoding: 'utf8' });
  expect(output).toBe('quorate-exit quorate-vm-web signal killed KILL\n');
});

it.each([
  ['shop', ['After=default-0']],
  ['default', ['After=default-0', 'Before=default-2', 'Before=shop-2', 'Before=noisy-2']],
])('orders a VM of %s so that only guests of default wait in a host shutdown', async (own, expected) => {
  const host = setUp();
  const others = ['default', 'shop', 'noisy'].flatMap((project) =>
    [0, 1, 2].map((startOrder) => ({ name: `${project}-${startOrder}`, project, startOrder })),
  );
  const starting = host.startVm({ project: own }, others);
  await expect.poll(host.calls).toHaveLength(1);
  host.start.abort(new Error('stopping'));
  await expect(starting).rejects.toThrow('stopping');
  expect(host.readArguments().match(/(After|Before)=\w+-\d/g)).toEqual(expected);
});

it.each([
  ['pci', /MemoryMax=(\d+) --property=LimitMEMLOCK=\1 /, /AF_NETLINK/],
  ['usb', /RestrictAddressFamilies=AF_NETLINK/, /LimitMEMLOCK/],
] as const)('widens the sandbox only as far as a %s device requires', async (type, expected, unexpected) => {
  const host = setUp();
  const starting = host.startVm({ devices: [{ name: 'card', type, id: '10de:2204' }] });
  await expect.poll(host.calls).toHaveLength(1);
  host.start.abort(new Error('stopping'));
  await expect(starting).rejects.toThrow('stopping');
  expect(host.readArguments()).toMatch(expected);
  expect(host.readArguments()).not.toMatch(unexpected);
});

describe('a start that waits for systemd', () => {
  it.each(['agent', 'start'] as const)('removes the unit of a VM when the %s signal aborts', async (aborted) => {
    const host = setUp();
    const starting = host.startVm();
    await expect.poll(host.calls).toHaveLength(1);
    host[aborted].abort(new Error('stopping'));
    await expect(starting).rejects.toThrow('stopping');
    expect(host.calls().slice(1)).toEqual([
      'systemctl stop --no-block quorate-vm-web',
      'systemctl kill --signal=KILL quorate-vm-web',
    ]);
  });

  it('leaves a helper queued when the agent stops, so that running VMs get their watchdog', async () => {
    const host = setUp();
    const starting = host.startHelper();
    await expect.poll(host.calls).toHaveLength(1);
    host.agent.abort(new Error('stopping'));
    await expect(starting).rejects.toThrow('stopping');
    expect(host.calls().slice(1)).toEqual(['systemd-run --no-block']);
  });
});
