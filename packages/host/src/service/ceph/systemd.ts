/** Runs Ceph's daemons as systemd units that need nothing from Quorate, on the disks of an installed host. */

import { mkdir } from 'node:fs/promises';
import { isIPv4 } from 'node:net';
import { totalmem } from 'node:os';
import { dirname, join } from 'node:path';
import type { HostLink } from '@quorate/core/hosts/network/report';
import { CEPH_PORTS, type CephPreflight } from '@quorate/core/storage/ceph';
import { pathExists, removeFile } from '@quorate/kit/atomic-file';
import { listWaitingConnections } from '../../open-connections';
import { listBlockDisks } from '../disks/block-devices';
import { findDisk } from '../disks/erase';
import { CEPH_DIR } from '../disks/osd-disks';
import { hasProgram, run } from '../disks/programs';
import type { Disks } from '../disks/service';
import { CEPH_PACKAGES } from '../updates';
import { type CephPlatform, type Daemon, type FilterRules, isCephPort, writeIfChanged } from './local';

const UNIT_DIR = '/etc/systemd/system';
/** The units of VMs are ordered after this target, so they stop first. */
const TARGET = 'quorate-ceph.target';
const NOTICE = '# Quorate manages this file, and overwrites changes.';
const FILTER_FILE = join(CEPH_DIR, 'filter.nft');
const FIND_DISK_FILE = join(CEPH_DIR, 'find-disk.sh');
const TABLE = 'inet quorate_ceph';

/** Links the disk that has an OSD's label, because device names can change at every boot. */
const FIND_DISK_SCRIPT = `${NOTICE}
for device in $(lsblk --nodeps --noheadings --paths --output KNAME); do
  timeout 5 head --bytes=60 "$device" 2> /dev/null | grep --quiet --text --line-regexp "$1" || continue
  chown ceph:ceph "$device" && exec ln --symbolic --force --no-target-directory "$device" "${CEPH_DIR}/osd-$1/block"
done
echo "No disk has the OSD $1." >&2
exit 1
`;

const TARGET_UNIT = `${NOTICE}
[Unit]
Description=Ceph daemons of Quorate's replicated storage

[Install]
WantedBy=multi-user.target
`;

/** Debian's nftables service flushes all tables when it starts, reloads or stops. */
const FIREWALL_DROP_IN_FILE = join(UNIT_DIR, 'nftables.service.d', 'quorate-ceph.conf');
const FIREWALL_DROP_IN = `${NOTICE}
[Service]
${['ExecStartPost', 'ExecReload', 'ExecStopPost'].map((hook) => `${hook}=-/usr/sbin/nft --file ${FILTER_FILE}`).join('\n')}
`;

const getUnitName = ({ name }: Daemon): string => `quorate-ceph-${name}.service`;

/**
 * Returns the text of a daemon's unit. Unlike Ceph's own units, it never stops restarting. The weights let etcd go first
 * while Ceph recovers. The working directory is `/`, because Debian 13's OSD loads its classes from a relative path.
 */
export const renderUnit = ({ name, command, uuid }: Daemon): string => `${NOTICE}
[Unit]
Description=Ceph ${name} of Quorate's replicated storage
Wants=network-online.target
After=network-online.target time-sync.target nftables.service${name === 'mon' ? '' : ' quorate-ceph-mon.service'}
Before=${TARGET}
PartOf=${TARGET}
StartLimitIntervalSec=0

[Service]
ExecStartPre=+/usr/sbin/nft --file ${FILTER_FILE}
${uuid === undefined ? '' : `ExecStartPre=+/bin/sh ${FIND_DISK_FILE} ${uuid}\n`}ExecStart=/usr/bin/${command.join(' ')}
WorkingDirectory=/
Restart=always
RestartSec=5
CPUWeight=50
IOWeight=50
TasksMax=infinity
LimitNOFILE=1048576
NoNewPrivileges=yes
LockPersonality=yes
PrivateTmp=yes
ProtectControlGroups=yes
ProtectHome=yes
ProtectKernelModules=yes
ProtectSystem=full
RestrictSUIDSGID=yes

[Install]
WantedBy=${TARGET}
`;

/** Returns an nftables script that replaces the table atomically. */
export const renderFilter = ({ address, formerAddresses = [], peers }: FilterRules): string => `${NOTICE}
table ${TABLE}
delete table ${TABLE}
table ${TABLE} {
  chain input {
    type filter hook input priority filter; policy accept;
    iifname "lo" accept
    ip daddr { ${[address, ...formerAddresses].join(', ')} } tcp dport { ${CEPH_PORTS.monitor}, ${CEPH_PORTS.first}-${CEPH_PORTS.last} } ip saddr != { ${[...new Set([address, ...peers])].join(', ')} } drop
  }
}
`;

/** Lists the IPv4 addresses, each with the speed of the slowest connected NIC that carries its traffic. */
export const listAddresses = (links: readonly HostLink[]): CephPreflight['addresses'] => {
  const listSpeeds = (link: HostLink): number[] => {
    if (link.type === 'ethernet') return link.state === 'up' && link.speedMbps !== null ? [link.speedMbps] : [];
    return links.filter(({ name, master }) => master === link.name || name === link.vlan?.parent).flatMap(listSpeeds);
  };
  return links.flatMap((link) =>
    link.addresses.flatMap((text) => {
      const [address = '', prefixLength] = text.split('/');
      const speeds = listSpeeds(link);
      const speedMbps = speeds.length === 0 ? null : Math.min(...speeds);
      return isIPv4(address) ? [{ address, prefixLength: Number(prefixLength), speedMbps }] : [];
    }),
  );
};

/** Returns the version of Ceph that is installed, or else the one that apt would install. */
const readVersion = async (): Promise<string | null> => {
  const policy = await run('apt-cache', ['policy', 'ceph-osd']).catch(() => '');
  return /^\s*(?:Installed|Candidate): (?:\d+:)?(\d+\.\d+\.\d+)/m.exec(policy)?.[1] ?? null;
};

const inspect = async (listLinks: () => Promise<readonly HostLink[]>): ReturnType<CephPlatform['inspect']> => {
  const status = await run('dpkg-query', ['--status', ...CEPH_PACKAGES]).catch(() => '');
  const clock = await run('timedatectl', ['show', '--property=NTPSynchronized', '--value']).catch(() => null);
  return {
    problem: (await hasProgram('apt-get')) ? null : 'the host has no apt, so Quorate cannot install Ceph on it',
    isInstalled: status.match(/^Status: \w+ ok installed$/gm)?.length === CEPH_PACKAGES.length,
    version: await readVersion(),
    isClockSynchronized: clock === null ? null : clock.trim() === 'yes',
    addresses: listAddresses(await listLinks()).slice(0, 256),
  };
};

const enable = async (daemon: Daemon): Promise<void> => {
  await writeIfChanged(FIND_DISK_FILE, FIND_DISK_SCRIPT);
  await writeIfChanged(join(UNIT_DIR, TARGET), TARGET_UNIT);
  await writeIfChanged(join(UNIT_DIR, getUnitName(daemon)), renderUnit(daemon));
  await run('systemctl', ['enable', TARGET, getUnitName(daemon)]);
  await run('sync', ['--file-system', UNIT_DIR]);
  await run('systemctl', ['start', '--no-block', TARGET, getUnitName(daemon)]);
};

const removeUnit = async (unit: string): Promise<void> => {
  if (!(await pathExists(join(UNIT_DIR, unit)))) return;
  await run('systemctl', ['disable', '--now', unit]);
  await removeFile(join(UNIT_DIR, unit));
  await run('systemctl', ['daemon-reload']);
  await run('systemctl', ['reset-failed', unit]).catch(() => undefined);
};

/** The filter is loaded even if it is unchanged, because another firewall can have flushed it. */
const filter: CephPlatform['filter'] = async (member) => {
  if (member === null) {
    await removeFile(FIREWALL_DROP_IN_FILE);
    await removeUnit(TARGET);
    await run('nft', ['--file', '-'], { input: `table ${TABLE}\ndelete table ${TABLE}\n` });
    return;
  }
  await run('nft', ['--file', '-'], { input: renderFilter(member) });
  await writeIfChanged(FILTER_FILE, renderFilter(member));
  await mkdir(dirname(FIREWALL_DROP_IN_FILE), { recursive: true, mode: 0o755 });
  if (await writeIfChanged(FIREWALL_DROP_IN_FILE, FIREWALL_DROP_IN)) await run('systemctl', ['daemon-reload']);
};

/** Has no effect on a kernel without `CONFIG_INET_DIAG_DESTROY`. */
const closeConnections: CephPlatform['closeConnections'] = async (connections) => {
  const filters = connections.map(
    ({ local, remote }) => `( src ${local.address}:${local.port} and dst ${remote.address}:${remote.port} )`,
  );
  await run('ss', ['--kill', '--tcp', '--numeric', '--filter', '-'], { input: filters.join(' or\n') });
};

type Deps = Pick<Disks, 'eraseDisk'> & { readonly listLinks: () => Promise<readonly HostLink[]> };

export const createSystemdRuntime = ({ eraseDisk, listLinks }: Deps): CephPlatform => {
  const toOsdDisk = ({ kname, size }: { kname: string; size: number | null }) => ({
    path: kname,
    sizeBytes: size ?? 0,
  });
  return {
    dir: CEPH_DIR,
    settings: [],
    user: 'ceph',
    memoryBytes: totalmem(),
    inspect: () => inspect(listLinks),
    enable,
    disable: (daemon) => removeUnit(getUnitName(daemon)),
    filter,
    listWaitingConnections: async () =>
      (await listWaitingConnections()).filter(({ local, remote }) => isCephPort(local.port) || isCephPort(remote.port)),
    closeConnections,
    findDisk: async (id) => toOsdDisk(findDisk(await listBlockDisks(), id)),
    withErasedDisk: (selection, { beforeErase, use }, reserved) =>
      eraseDisk(
        selection,
        {
          beforeErase: (disk) => beforeErase(toOsdDisk(disk)),
          use: (disk) => use(toOsdDisk(disk)),
        },
        reserved,
      ),
  };
};
