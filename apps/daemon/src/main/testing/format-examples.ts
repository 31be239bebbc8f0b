/** The content of the frozen examples: what a user supplies, and the files that are written without a replica. */

import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { VM_METRICS } from '@quorate/core/api/history-metrics';
import { HostNetworkConfigSchema } from '@quorate/core/hosts/network/config';
import { MINUTE_MS } from '@quorate/core/units';
import { createMountStore } from '@quorate/host/service/disks/mounts';
import { createNetworkFiles, withConfigFile } from '@quorate/host/service/network/files';
import { addSample, createSummary } from '@quorate/kit/metric-summary';
import { stringify } from 'yaml';
import { createHistoryStore } from '../../modules/monitoring/history/store';
import { toDocument } from './manifest-client';

export const HISTORY_TIME_MS = Date.parse('2026-01-01T00:00Z');
export const ALERT_URL = 'https://alerts.example.com/test-only';
export const FILE_CONTENT = 'the content of a replicated file\n';

const SSH_KEY = 'ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEB test-only';
/** A schedule that is due rarely, so that it adds no work to a test. */
const LEAP_DAY = { cron: '0 3 29 2 *' };

const inShop = (name: string) => ({ name, project: 'shop', labels: { app: 'shop' }, description: `The ${name}` });

/** A manifest with every kind that needs no further host or server. */
export const DOCUMENTS = [
  toDocument('Project', 'shop', { publishedPorts: '22000-22099', quota: { memory: '1GiB' } }),
  toDocument('ImageCatalog', 'debian', { url: 'https://images.example.com/debian/' }),
  toDocument('AlertChannel', 'ops', { kind: 'webhook', url: ALERT_URL }),
  toDocument('Network', inShop('lan'), { cidr: '10.77.0.0/24', rules: { deny: ['192.0.2.0/24'] } }),
  toDocument('SecurityGroup', inShop('firewall'), {
    selector: 'tier=db',
    inbound: [{ protocol: 'tcp', ports: ['5432'], peer: { type: 'selector', selector: 'app=shop' } }],
  }),
  toDocument('VM', inShop('web'), {
    image: 'tiny',
    memory: '16MiB',
    powerState: 'stopped',
    startOrder: 5,
    disks: [{ size: '2MiB' }, { slot: 2, size: '1MiB', limits: { iops: 50 } }],
    nics: [{ network: 'lan', address: '10.77.0.3' }],
    cloudInit: { user: 'demo', sshKeys: [SSH_KEY] },
  }),
  toDocument('LoadBalancer', inShop('balancer'), { network: 'lan', port: 80, selector: 'app=shop' }),
  toDocument('BackupPolicy', inShop('policy'), { selector: 'tier=db', schedule: LEAP_DAY }),
  toDocument('Schedule', 'report', { timing: LEAP_DAY, job: { kind: 'reports.send', payload: { to: 'ada' } } }),
  toDocument('ClusterSettings', 'cluster', { 'node.lease': '1m' }),
];

const CONFIGURATION = {
  data_dir: '/var/lib/quorate',
  etcd: { name: 'n0', peer_url: 'https://192.0.2.10:2380' },
  listeners: { public: { address: '0.0.0.0:8080' } },
  node: { enabled: true },
  workers: { backup: { interval: '2h', retention: 12, compression: 'gzip' } },
};

/** Writes the manifest, a configuration file, a metrics history and the files of the host service to `dir`. */
export const writeStandaloneExamples = async (dir: string): Promise<void> => {
  const manifest = DOCUMENTS.map((document) => stringify(document, { aliasDuplicateObjects: false }));
  await writeFile(join(dir, 'manifest.yaml'), manifest.join('---\n'));
  await writeFile(join(dir, 'quorate.yaml'), stringify(CONFIGURATION));
  for (const name of ['history', 'host/network']) await mkdir(join(dir, name), { recursive: true });
  writeHistory(join(dir, 'history'));
  const config = HostNetworkConfigSchema.parse({
    interfaces: [
      { type: 'ethernet', name: 'eno1' },
      { type: 'vlan', name: 'vlan7', parent: 'eno1', vlanId: 7 },
    ],
  });
  await createNetworkFiles(join(dir, 'host/network')).replace(withConfigFile({}, config), []);
  const mount = { v: 1, pool: 'nas', kind: 'nfs', source: 'nas.example.com:/vms', isComplete: true } as const;
  await createMountStore(join(dir, 'host/mounts')).save({ ...mount, fingerprints: [] });
};

/** Each metric has its own values, because a summary identifies a metric only by its position. */
const writeHistory = (directory: string): void => {
  const summary = createSummary(VM_METRICS.length);
  for (const factor of [1, 3])
    addSample(
      summary,
      VM_METRICS.map((_, index) => factor * (index + 1)),
    );
  const series = { kind: 'vm', subject: 'a', host: 'n0', name: 'web' } as const;
  const row = { ...series, start: HISTORY_TIME_MS / MINUTE_MS - 1, minutes: 1, summary: summary.toString('base64') };
  const { use, close } = createHistoryStore({ directory, maxBytes: 2 ** 30 }, () => undefined);
  use((store) => store.write(1, [row], HISTORY_TIME_MS));
  close();
};
