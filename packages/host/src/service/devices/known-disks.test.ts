import { existsSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { matchSelector } from '@quorate/core/hosts/devices';
import type { DeviceSelector } from '@quorate/core/vms/passthrough';
import { silentLogger } from '@quorate/kit/logger';
import { describe, expect, it, onTestFinished } from 'vitest';
import { createFakeKernel } from '../../testing/fake-kernel';
import { findReservedDisks } from '../disks/reserved-disks';
import { DISK_SCAN_MS, startDevices } from './service';

const FIRST = { type: 'pci', address: '0000:01:00.0', id: '1b36:0010' } as const;
const SECOND = { ...FIRST, address: '0000:02:00.0' };
const MOVED = 'was replaced by identical hardware, and its disks are now at 0000:02:00.0';

/** Creates a host with two identical controllers. The tests name each disk after its serial number. */
const setUp = (getUptimeMs = () => DISK_SCAN_MS) => {
  const host = createFakeKernel();
  const { root } = host.kernel;
  const stop = new AbortController();
  onTestFinished(() => {
    stop.abort();
    host.close();
  });
  const stateDir = join(root, 'state');
  const context = { stateDir, runDir: join(root, 'run'), logger: silentLogger, signal: stop.signal };
  const { handlers, observe } = startDevices(context, host.kernel, getUptimeMs);
  const controllers = [FIRST, SECOND].map(({ address }, group) => host.addPci(address, { group, driver: 'nvme' }));
  const toReserved = (selectors: DeviceSelector[]) => selectors.map((selector) => ({ device: 'ssd', selector }));
  return {
    ...{ host, stateDir, controllers, handlers, observe },
    /** Replaces the disks of both controllers. */
    connect: (...disks: string[][]) => {
      rmSync(join(root, 'sys/block'), { recursive: true, force: true });
      for (const [index, controller] of controllers.entries())
        for (const name of disks[index] ?? [])
          host.writeFiles(join(host.add(controller, `block/${name}`, { wwid: 'eui.1' }), 'device'), { serial: name });
    },
    map: (...selectors: DeviceSelector[]) => handlers.recordDeviceDisks({ reserved: toReserved(selectors) }),
    listReserved: async (...selectors: DeviceSelector[]) =>
      [...(await findReservedDisks(toReserved(selectors), stateDir, root)).keys()].sort(),
    /** Starts and stops a VM. */
    run: async (selector: DeviceSelector) => {
      await handlers.claimDevice({ vm: { id: 'a', name: 'a', uid: null }, slot: 0, selector });
      await handlers.releaseDevices({ vmId: 'a' });
    },
  };
};

describe('identical hardware that has exchanged its addresses', () => {
  it.each(['map', 'run'] as const)("keeps the VM's disk reserved, and is refused, after %s", async (step) => {
    const { connect, listReserved, run, observe, handlers, ...steps } = setUp();
    connect(['data'], ['spare']);
    await { ...steps, run }[step](FIRST);
    expect(await listReserved(FIRST)).toEqual(['/dev/data']);
    connect(['spare'], ['data']);
    await steps.map(FIRST);
    expect(await listReserved(FIRST)).toContain('/dev/data');
    await expect(run(FIRST)).rejects.toMatchObject({ code: 'DEVICE_MISSING', message: expect.stringContaining(MOVED) });
    expect(matchSelector(FIRST, await observe())).toEqual({ mismatch: expect.stringContaining(MOVED) });
    expect((await handlers.listDevices({})).devices).toMatchObject([{ problem: MOVED }, { problem: null }]);
    connect(['data'], ['spare']);
    await run(FIRST);
  });

  it("does not give one VM's disks to a VM whose controller was empty", async () => {
    const { connect, map, run } = setUp();
    connect(['data'], []);
    await map(FIRST, SECOND);
    connect([], ['data']);
    await map(FIRST, SECOND);
    await expect(run(SECOND)).rejects.toThrow('has the disks of the mapping 0000:01:00.0');
  });

  it('is accepted after its mapping was corrected, or removed and added again', async () => {
    const { connect, map, run, listReserved } = setUp();
    connect(['data'], ['spare']);
    await map(FIRST);
    connect(['spare'], ['data']);
    await map(SECOND);
    await run(SECOND);
    expect(await listReserved(SECOND)).toEqual(['/dev/data']);
    connect(['data'], ['spare']);
    await map();
    await map(SECOND);
    await run(SECOND);
  });

  it('is recognized if the VM last started before the host had found the disks', async () => {
    const { connect, run } = setUp();
    connect(['data'], []);
    await run(FIRST);
    connect([], []);
    await run(FIRST);
    connect([], ['data']);
    await expect(run(FIRST)).rejects.toThrow(MOVED);
  });

  it('is recognized if the VM starts after a boot, before the host has found the disks', async () => {
    let polls = 0;
    const { connect, map, run } = setUp(() => {
      if (++polls === 2) connect(['spare'], ['data']);
      return 0;
    });
    connect(['data'], ['spare']);
    await map(FIRST);
    connect([], []);
    await expect(run(FIRST)).rejects.toThrow(MOVED);
  });

  it('is recognized with NVMe multipath, which lists each disk twice', async () => {
    const { host, connect, map, run } = setUp();
    connect(['data'], []);
    host.add(join(host.kernel.root, 'sys/devices/virtual/nvme-subsystem'), 'block/nvme0n1', { wwid: 'eui.1 data' });
    await map(FIRST);
    connect([], ['data']);
    await expect(run(FIRST)).rejects.toThrow(MOVED);
  });

  it("keeps the VM's disk reserved if it returns after the VM has started with another disk", async () => {
    const { connect, run, listReserved } = setUp();
    for (const disks of [[['data']], [['spare']], [['spare'], ['data', 'other']]]) {
      connect(...disks);
      await run(FIRST);
    }
    expect(await listReserved(FIRST)).toEqual(['/dev/data', '/dev/spare']);
  });

  it('is recognized by the serial numbers of USB disks, before the kernel has found the disks', async () => {
    const { host, controllers, run } = setUp();
    const plug = (...serials: string[]) => {
      for (const [index, serial] of serials.entries()) {
        const port = `1-${index + 1}`;
        const path = host.addUsb(controllers[0] as string, port, { number: index + 2, files: { serial } });
        host.writeFiles(join(path, `${port}:1.0`), { bInterfaceClass: '08' });
      }
    };
    const port = { type: 'usb', id: '46f4:0001', address: '1-1' } as const;
    plug('A', 'B');
    await run(port);
    plug('B', 'A');
    await expect(run(port)).rejects.toThrow('its disks are now at 1-2');
  });
});

describe('hardware that has not moved', () => {
  it('is accepted after its disks were replaced, or after some were connected to the other controller', async () => {
    const { connect, run } = setUp();
    connect(['old'], []);
    await run(FIRST);
    connect(['a', 'b'], []);
    await run(FIRST);
    connect(['a'], ['b']);
    await run(SECOND);
    await run(FIRST);
  });

  it('is accepted after a USB disk was moved to the other controller, and that disk stays reserved', async () => {
    const { host, controllers, run, map, listReserved } = setUp();
    for (const controller of controllers) {
      const path = host.addUsb(controller, '1-1', { number: 2, files: { serial: 'A' } });
      host.writeFiles(join(path, '1-1:1.0'), { bInterfaceClass: '08' });
      host.add(path, 'block/sdb');
      await run(FIRST);
    }
    expect(await listReserved(FIRST)).toEqual(['/dev/sdb']);
    await map();
    expect(await listReserved(FIRST)).toEqual([]);
  });

  it('is accepted if the other controller has a disk with the same identity', async () => {
    const { host, controllers, connect, run } = setUp();
    const addTwin = () => host.add(controllers[1] as string, 'block/twin', { wwid: 'eui.1 data' });
    connect(['data'], []);
    addTwin();
    await run(FIRST);
    connect([], []);
    addTwin();
    await run(FIRST);
  });

  it('is not reported while its running VM hides its disks', async () => {
    const { connect, handlers, observe } = setUp();
    connect(['a', 'b'], []);
    await handlers.claimDevice({ vm: { id: 'a', name: 'a', uid: null }, slot: 0, selector: FIRST });
    connect([], ['b']);
    expect(matchSelector(FIRST, await observe())).toHaveProperty('found');
  });
});

it('erases no disk while the list of known disks is unreadable, and reports the file with the hardware', async () => {
  const { stateDir, connect, map, listReserved, observe } = setUp();
  connect(['data'], []);
  await map(FIRST);
  const file = join(stateDir, 'devices/known-disks.json');
  expect(existsSync(file)).toBe(true);
  writeFileSync(file, '{');
  await expect(listReserved(FIRST)).rejects.toMatchObject({ code: 'RECORD_UNREADABLE' });
  expect(matchSelector(FIRST, await observe())).toEqual({ mismatch: expect.stringContaining(file) });
});
