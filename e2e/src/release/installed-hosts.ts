/** Boots containers with the file system of the installer image, and with the files that the installer writes. */
import { randomBytes } from 'node:crypto';
import { mkdirSync, rmSync } from 'node:fs';
import path from 'node:path';
import { renderHostFiles } from '@quorate/host/installer/configure';
import { planNetwork } from '@quorate/host/installer/settings';
import { launchBrowserOnLan } from '../harness/browser';
import { testDir } from '../harness/paths';
import { createSystemdHosts, type InstalledSystem } from '../harness/systemd-hosts';
import { command, importRootFileSystem, podman } from '../harness/systemd-images';
import { log } from '../installation/test-hosts';
import { provideImage, runIn } from './installer-site';

export type InstalledHosts = Awaited<ReturnType<typeof createInstalledHosts>>;

const GATEWAY = '10.0.0.200';
const DISK_BYTES = 30 * 2 ** 30;

const renderFiles: InstalledSystem['renderFiles'] = ({ name, address, macAddress }) => {
  const nic = {
    ...({ name: 'eth0', type: 'ethernet', macAddress, state: 'up', speedMbps: null, driver: 'veth' } as const),
    ...{ mtu: 1500, maxMtu: 1500, master: null, addresses: [], dynamicAddresses: [], routes: [], dns: [] },
    ...{ searchDomains: [], ntp: [], networkFile: null },
  };
  const network = planNetwork({ interfaces: [nic.name], address: `${address}/24`, gateway: GATEWAY, dns: [] }, [nic]);
  const root = { password: null, sshKeys: [] };
  return renderHostFiles(
    { hostname: name, network, links: [nic], root, disks: [], invitation: null, serialConsole: null, finish: 'reboot' },
    [],
    { kernelCommandLine: '', isUefi: false },
  );
};

/** Each host has one empty disk and no internet access. The caller must call `close`. */
export const createInstalledHosts = async (count: number) => {
  const dir = testDir('installer-journey');
  rmSync(dir, { recursive: true, force: true });
  mkdirSync(dir, { recursive: true });
  const image = `localhost/quorate-installed:${randomBytes(4).toString('hex')}`;
  const cleanUps: (() => Promise<unknown>)[] = [
    () => runIn(dir, 'rm -rf image root'),
    () => command(podman('rmi', image)),
  ];
  const close = async (): Promise<void> => {
    for (const cleanUp of cleanUps.toReversed()) await cleanUp();
  };
  try {
    const iso = await provideImage(dir);
    await runIn(
      dir,
      `xorriso -osirrox on -indev ${iso} -extract /live/filesystem.squashfs root.squashfs
      unsquashfs -quiet -dest root root.squashfs; rm -f root.squashfs`,
    );
    await importRootFileSystem(path.join(dir, 'root'), image);
    const options = { installed: { image, renderFiles }, packages: dir, areNodes: true, diskSizes: [DISK_BYTES] };
    const { hosts, bridgeNamespace, close: closeHosts } = await createSystemdHosts(count, log, options);
    cleanUps.push(closeHosts);
    const enter = ['nsenter', `--net=${bridgeNamespace}`];
    // Without a fixed MAC address, the bridge could get another one when it loses a port.
    await runIn(dir, `ip link set br0 address 02:00:00:00:00:02; ip address add ${GATEWAY}/24 dev br0`, { enter });
    const browser = await launchBrowserOnLan(enter, dir);
    cleanUps.push(browser.close);
    /** Prints the text of the browser's page, and the end of each host's journal. */
    const printLogs = async (pageText: string): Promise<void> => {
      log(`===== browser\n${pageText}`);
      for (const host of hosts)
        log(
          `===== ${host.name}\n${(await host.run('journalctl -u quorated -u quorate-agent -n 60 --output cat')).stdout}`,
        );
    };
    return { hosts, browser, printLogs, close };
  } catch (error) {
    await close();
    throw error;
  }
};
