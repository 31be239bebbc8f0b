/**
 * What the models of apt and systemd and the real programs must both do, as seen through the host service. The cases
 * share one host, so they must run in their order. `e2e/src/installation/operating-system.e2e.ts` runs them on Debian.
 */
import assert from 'node:assert/strict';
import { HOST_CALLS, type HostCallInput, type HostCallName, type HostCallOutput } from '@quorate/core/api/host-service';
import type { UpdateRequest } from '@quorate/core/hosts/updates';
import { callHostService } from '@quorate/host/service/socket';

export type OperatingSystemSubject = {
  readonly getServiceDir: () => string;
  /** Runs a function on the host. */
  readonly run: <T>(work: () => Promise<T>) => Promise<T>;
  /** Offers `linux-image-amd64` 6.12.PATCH in the package source. Patch 0 is installed. Configuring it takes seconds. */
  readonly publishKernel: (patch: number) => unknown;
  /** Runs `apt-mark hold linux-image-amd64`. */
  readonly holdKernel: () => unknown;
  /** Cuts the power. The host then boots again. */
  readonly cutPower: () => unknown;
  /** Polls until `isMet` returns true. An error counts as "not yet". */
  readonly until: (description: string, isMet: () => Promise<boolean>) => Promise<unknown>;
};

const call = async <Name extends HostCallName>(
  host: OperatingSystemSubject,
  name: Name,
  input: HostCallInput<Name>,
) => {
  const { signal } = new AbortController();
  const output = await host.run(() => callHostService(host.getServiceDir(), { name, input }, signal));
  return HOST_CALLS[name].output.parse(output) as HostCallOutput<Name>;
};
const observe = (host: OperatingSystemSubject) => call(host, 'observe', {});
const readBootId = async (host: OperatingSystemSubject) => (await observe(host)).system.bootId;
const advance = async (host: OperatingSystemSubject, run: UpdateRequest) => (await call(host, 'runUpdate', run)).state;
const succeed = (host: OperatingSystemSubject, run: UpdateRequest) =>
  host.until(`the run ${run.id} has succeeded`, async () => (await advance(host, run)) === 'succeeded');

/** Returns the pending updates as text. */
const listPending = async (host: OperatingSystemSubject): Promise<string> =>
  (await call(host, 'listUpdates', {})).packages
    .map(({ name, installedVersion, newVersion }) => `${name} from ${installedVersion} to ${newVersion}`)
    .join();

const untilRebooted = (host: OperatingSystemSubject, oldBootId: string) =>
  host.until('the host has booted', async () => (await readBootId(host)) !== oldBootId);

/** Stops the host while dpkg configures a new kernel. A later run must complete that installation. */
const interruptInstallation = async (
  host: OperatingSystemSubject,
  patch: number,
  stop: (bootId: string) => unknown,
) => {
  const bootId = await readBootId(host);
  const unconfigured = `linux-image-amd64 from 6.12.${patch} to 6.12.${patch}`;
  const interrupted = { id: `interrupted-${patch}`, action: 'install' } as const;
  await host.publishKernel(patch);
  await succeed(host, { id: `download-${patch}`, action: 'download' });
  assert.equal(await advance(host, interrupted), 'running');
  await host.until('the kernel is unpacked', async () => (await listPending(host)) === unconfigured);
  await stop(bootId);
  await untilRebooted(host, bootId);
  assert.equal(await advance(host, interrupted), 'failed');
  await succeed(host, { id: `download-again-${patch}`, action: 'download' });
  assert.equal(await listPending(host), unconfigured);
  await succeed(host, { id: `install-${patch}`, action: 'install' });
  assert.equal(await listPending(host), '');
};

export const operatingSystemContract: Record<string, (host: OperatingSystemSubject) => Promise<void>> = {
  'lists a published update only after a refresh': async (host) => {
    await host.publishKernel(1);
    assert.equal(await listPending(host), '');
    await succeed(host, { id: 'refresh', action: 'refresh' });
    assert.equal(await listPending(host), 'linux-image-amd64 from 6.12.0 to 6.12.1');
  },
  'runs apt only once at a time, and asks for a reboot after the update': async (host) => {
    const install = { id: 'install-1', action: 'install' } as const;
    assert.equal((await observe(host)).updates.rebootReason, null);
    assert.equal(await advance(host, install), 'running');
    assert.equal(await advance(host, { id: 'second', action: 'refresh' }), 'waiting');
    assert.equal(await advance(host, install), 'running');
    await succeed(host, install);
    await host.until('the unit has ended', async () => !(await observe(host)).updates.isBusy);
    const { updates, system } = await observe(host);
    assert.deepEqual([updates.pending, updates.rebootReason === null, system.failedUnits], [0, false, []]);
  },
  'reboots once, and starts the host service again': async (host) => {
    const reboot = { action: 'reboot', bootId: await readBootId(host) } as const;
    assert.deepEqual(await call(host, 'power', reboot), { isStarted: true });
    await untilRebooted(host, reboot.bootId);
    assert.deepEqual(await call(host, 'power', reboot), { isStarted: false });
    assert.equal((await observe(host)).updates.rebootReason, null);
  },
  'leaves a package unconfigured after a power cut': (host) => interruptInstallation(host, 2, host.cutPower),
  'does not wait for apt during a reboot': (host) =>
    interruptInstallation(host, 3, (bootId) => call(host, 'power', { action: 'reboot', bootId })),
  'reports a held package as kept back, and does not install it': async (host) => {
    await host.publishKernel(4);
    await host.holdKernel();
    await succeed(host, { id: 'download-held', action: 'download' });
    await succeed(host, { id: 'install-held', action: 'install' });
    const { updates } = await observe(host);
    assert.deepEqual([updates.pending, updates.keptBack?.total, updates.staleReason], [0, 1, undefined]);
    assert.equal(await listPending(host), 'linux-image-amd64 from 6.12.3 to 6.12.4');
    assert.deepEqual((await call(host, 'listUpdates', {})).packages[0]?.keptBack, { reason: 'held' });
  },
};
