import { rmSync } from 'node:fs';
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
const RELOCATED = 'is not in the slot or port that its mapping had';

/** A card below a root port. `disk` is the name of a disk without a serial number. */
type Card = { slot: number; portId?: string; id?: string; driver?: string; serial?: number; disk?: string };

/** Returns a configuration space whose second extended capability is the Device Serial Number. */
const buildConfig = (serial: number): Buffer => {
  const config = Buffer.alloc(4_096);
  config.writeUInt32LE(0x1401_0001, 0x100);
  config.writeUInt32LE(0x0001_0003, 0x140);
  config.writeUInt32LE(serial, 0x144);
  return config;
};

const setUp = () => {
  const host = createFakeKernel();
  const { root } = host.kernel;
  const stop = new AbortController();
  onTestFinished(() => {
    stop.abort();
    host.close();
  });
  const stateDir = join(root, 'state');
  const context = { stateDir, runDir: join(root, 'run'), logger: silentLogger, signal: stop.signal };
  const { handlers, observe } = startDevices(context, host.kernel, () => DISK_SCAN_MS);
  const toReserved = (selectors: DeviceSelector[]) => selectors.map((selector) => ({ device: 'card', selector }));
  return {
    ...{ host, observe },
    /** Boots with these cards, and numbers their buses in order, as firmware does. Returns their directories. */
    boot: (...cards: Card[]): string[] => {
      rmSync(join(root, 'sys'), { recursive: true, force: true });
      return cards.map(({ slot, portId = '1b36:000c', id = FIRST.id, driver = 'vfio-pci', serial, disk }, group) => {
        const parent = host.addPci(`0000:00:0${slot}.0`, { id: portId, classCode: '060400' });
        const path = host.addPci(`0000:0${group + 1}:00.0`, { id, parent, group, driver });
        if (serial !== undefined) host.writeFiles(path, { config: buildConfig(serial) });
        if (disk !== undefined) host.add(path, `block/${disk}`);
        return path;
      });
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

describe('an address that now belongs to another slot', () => {
  it.each<[string, Card[], DeviceSelector]>([
    ['another card was added', [{ slot: 1, id: '8086:1533' }, { slot: 2 }, { slot: 3 }], SECOND],
    ['its own card was removed', [{ slot: 3 }], FIRST],
    ['the root ports were renumbered', [{ slot: 2, portId: '1b36:000d' }], FIRST],
  ])('is refused after %s', async (_, cards, selector) => {
    const { boot, map, run, observe } = setUp();
    boot({ slot: 2 }, { slot: 3 });
    await map(FIRST, SECOND);
    boot(...cards);
    await map(FIRST, SECOND);
    await expect(run(selector)).rejects.toThrow(RELOCATED);
    expect(matchSelector(selector, await observe())).toEqual({ mismatch: expect.stringContaining(RELOCATED) });
    await map();
    await map(selector);
    await run(selector);
  });

  it('is accepted if the card is and was the only one of its model', async () => {
    const { boot, run } = setUp();
    for (const slot of [2, 1]) {
      boot({ slot });
      await run(FIRST);
    }
  });

  it('is refused if an identical card without a mapping has taken the address of a removed card', async () => {
    const { boot, run } = setUp();
    boot({ slot: 2 }, { slot: 3 });
    await run(FIRST);
    boot({ slot: 3 });
    await expect(run(FIRST)).rejects.toThrow(RELOCATED);
  });

  it('keeps a disk without a serial number reserved', async () => {
    const { boot, run, listReserved } = setUp();
    const data = { slot: 2, driver: 'nvme', disk: 'data' };
    boot(data);
    await run(FIRST);
    boot({ slot: 1, driver: 'nvme', disk: 'spare' }, data);
    expect(await listReserved(FIRST)).toContain('/dev/data');
  });

  it('is accepted if the hardware has the recorded disks', async () => {
    const { host, boot, run } = setUp();
    for (const slot of [2, 1]) {
      host.add(boot({ slot, driver: 'nvme' }, { slot: 3 })[0] as string, 'block/data', { wwid: 'eui.1' });
      await run(FIRST);
    }
  });

  it('is refused if the buses of two USB controllers were numbered in another order', async () => {
    const { host, boot, run, observe } = setUp();
    const plug = (...ports: string[]) => {
      for (const [index, controller] of boot(
        { slot: 1, driver: 'xhci_hcd' },
        { slot: 2, driver: 'xhci_hcd' },
      ).entries())
        host.addUsb(controller, ports[index] as string, { number: 2, ...(index === 1 && { files: { serial: 'B' } }) });
    };
    const port = { type: 'usb', id: '46f4:0001', address: '1-1' } as const;
    plug('1-1', '3-1');
    await run(port);
    plug('3-1', '1-1');
    await expect(run(port)).rejects.toThrow(RELOCATED);
    const anyPort = { type: 'usb', id: port.id, serial: 'B' } as const;
    await run(anyPort);
    expect(matchSelector(anyPort, await observe())).toHaveProperty('found');
    plug('1-1', '3-1');
    await run(port);
  });

  it('does not concern a USB mapping without a port', async () => {
    const { host, boot, run } = setUp();
    for (const port of ['1-1', '1-2']) {
      host.addUsb(boot({ slot: 1, driver: 'xhci_hcd' })[0] as string, port, { number: 2 });
      await run({ type: 'usb', id: '46f4:0001' });
    }
  });
});

describe('the serial numbers of PCI Express cards', () => {
  it('reveal cards that were exchanged between their slots', async () => {
    const { boot, map, run } = setUp();
    boot({ slot: 1, serial: 7 }, { slot: 2, serial: 8 });
    await map(FIRST);
    boot({ slot: 1, serial: 8 }, { slot: 2, serial: 7 });
    await expect(run(FIRST)).rejects.toThrow('its serial number is now at 0000:02:00.0');
  });

  it("reveal another mapping's card in the slot of a removed card", async () => {
    const { boot, map, run } = setUp();
    boot({ slot: 1, serial: 7 }, { slot: 2, serial: 8 });
    await map(FIRST, SECOND);
    boot({ slot: 1, serial: 8 });
    await expect(run(FIRST)).rejects.toThrow('has the serial number of the mapping 0000:02:00.0');
    await map(SECOND);
    await map(FIRST, SECOND);
    await run(FIRST);
  });

  it('are ignored if identical cards had the same number', async () => {
    const { boot, map, run } = setUp();
    boot({ slot: 1, serial: 7 }, { slot: 2, serial: 7 });
    await map(FIRST);
    boot({ slot: 1, serial: 8 }, { slot: 2, serial: 7 });
    await run(FIRST);
  });

  it.each([
    ['new cards', [9, 10]],
    ['new cards with the same number', [9, 9]],
    ['cards whose number is zero', [0, 0]],
  ])('accept %s in the same slots', async (_, serials) => {
    const { boot, map, run } = setUp();
    boot({ slot: 1, serial: 7 }, { slot: 2, serial: 8 });
    await map(FIRST, SECOND);
    boot(...serials.map((serial, index) => ({ slot: index + 1, serial })));
    await run(FIRST);
    await run(SECOND);
  });
});
