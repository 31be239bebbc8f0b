/** The forms for storage, images, networks, projects and hosts. */

import { randomUUID } from 'node:crypto';
import { copyFileSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { expect } from '@playwright/test';
import { ListIncidentsOutputSchema } from '@quorate/core/api/incidents';
import { vmKind } from '@quorate/core/api/vms';
import type { Replica } from '../../harness/replica';
import { expectSuccess } from '../../harness/run-command';
import { byButton, byMenu, type FormCase, mutateAndWait } from '../../pages/submit-form';
import { createIsoImage, createPool, createPoolDirectory, createVm, NODE, waitForNode } from './node-setup';

/**
 * Gives the node a VM that the cluster has not signed, and waits for the alert about it. The VM is a copy of another
 * VM's record and disk, with a new name and ID.
 */
const createUnmanagedVm = async (replica: Replica): Promise<undefined> => {
  await createVm(replica, 'original');
  const { id } = vmKind.resourceSchema.parse(await replica.query('vms.get', { name: 'original' })).metadata;
  const newId = randomUUID();
  const rename = (text: string): string =>
    text.replaceAll(id, newId).replaceAll(id.slice(0, 8), newId.slice(0, 8)).replaceAll('original', 'stray');
  await replica.stop();
  try {
    const vmsDir = path.join(replica.dataDir, 'node', 'vms');
    const record = JSON.parse(rename(readFileSync(path.join(vmsDir, id, 'record.json'), 'utf8')));
    mkdirSync(path.join(vmsDir, newId));
    writeFileSync(path.join(vmsDir, newId, 'record.json'), JSON.stringify({ ...record, signed: undefined }));
    for (const file of readdirSync(replica.dataDir, { recursive: true, encoding: 'utf8' }))
      if (path.basename(file).startsWith('original-'))
        copyFileSync(path.join(replica.dataDir, file), path.join(replica.dataDir, rename(file)));
  } finally {
    replica.start();
    await replica.waitReady();
  }
  await waitForNode(replica);
  const listIncidentCodes = async () =>
    ListIncidentsOutputSchema.parse(await replica.query('incidents.list')).incidents.map(({ code }) => code);
  await expect.poll(listIncidentCodes, { timeout: 120_000 }).toContain('VM_UNMANAGED');
};

export const INFRASTRUCTURE_FORMS: readonly FormCase[] = [
  {
    form: 'storage/PoolDialog',
    prepare: async (replica) => ({ Directory: createPoolDirectory(replica, 'fast') }),
    path: '/storage',
    open: byButton('Create pool'),
    fields: { Name: 'fast' },
    submit: 'Check and create',
    procedure: 'pools.create',
  },
  {
    form: 'storage/PoolDialog',
    prepare: (replica) => createPool(replica, 'slow'),
    path: '/storage',
    open: byMenu('slow', 'Edit…'),
    submit: 'Check and save',
    procedure: 'pools.update',
  },
  {
    form: 'vms/CopyImageDialog',
    prepare: (replica) => createIsoImage(replica, 'installer'),
    path: '/images',
    open: byMenu('installer', 'Copy to a host…'),
    fields: { Host: NODE },
    submit: 'Copy image',
    procedure: 'images.copy',
  },
  {
    form: 'vms/CatalogDialog',
    path: '/images',
    open: byButton('Edit debian…'),
    fields: { URL: 'https://mirror.invalid/debian/' },
    submit: 'Save',
    procedure: 'imageCatalogs.set',
  },
  {
    form: 'networks/RulesDialog',
    prepare: (replica) =>
      mutateAndWait(replica, 'networks.create', { metadata: { name: 'backend' }, spec: { type: 'overlay' } }),
    path: '/networks',
    open: byMenu('backend', 'Edit rules…'),
    fields: { Allow: '192.0.2.0/24:443', Deny: '0.0.0.0/0' },
    submit: 'Save rules',
    procedure: 'networks.update',
  },
  {
    form: 'networks/NetworkSettingsDialog',
    prepare: (replica) =>
      mutateAndWait(replica, 'networks.create', { metadata: { name: 'frontend' }, spec: { type: 'overlay' } }),
    path: '/networks',
    open: byMenu('frontend', 'Edit settings…'),
    fields: { 'DNS servers': '192.0.2.53', 'Search domains': 'corp.example' },
    submit: 'Save settings',
    procedure: 'networks.update',
  },
  {
    form: 'networks/SecurityGroupDialog',
    prepare: async (replica) => {
      const command = 'network security-group create closed --selector app=db --inbound none --outbound none';
      expectSuccess(command, await replica.quorate(command.split(' ')));
    },
    path: '/networks?tab=security-groups',
    open: byMenu('closed', 'Edit…'),
    fields: { 'Label selector': 'app=cache' },
    submit: 'Save',
    procedure: 'securityGroups.update',
  },
  {
    form: 'networks/LoadBalancerDialog',
    path: '/networks?tab=load-balancers&new=1',
    fields: { Name: 'web', 'Backend selector': 'app=web', 'Backend port': '8080' },
    submit: 'Create',
    procedure: 'loadBalancers.create',
  },
  {
    form: 'networks/LoadBalancerDialog',
    prepare: (replica) =>
      mutateAndWait(replica, 'loadBalancers.create', {
        metadata: { name: 'cache' },
        spec: { network: 'default', selector: 'app=cache', port: 6379 },
      }),
    path: '/networks?tab=load-balancers',
    open: byMenu('cache', 'Edit…'),
    fields: { 'Backend port': '6380' },
    submit: 'Save',
    procedure: 'loadBalancers.update',
  },
  {
    form: 'networks/ConnectionCheckDialog',
    prepare: (replica) => createVm(replica, 'client', { nics: [{ network: 'default' }] }),
    path: '/networks?check=1',
    fields: { Source: 'client', Destination: '192.0.2.10', Port: '443' },
    submit: 'Check connection',
    procedure: 'securityGroups.explain',
    confirmation: /^TCP from client to 192\.0\.2\.10 on port 443 is (allowed|denied)/,
  },
  // The project entries come after the forms that create something, which ask for the project once there are two.
  {
    form: 'projects/ProjectDialog',
    prepare: (replica) => mutateAndWait(replica, 'projects.create', { metadata: { name: 'shop' } }),
    path: '/projects',
    open: byMenu('shop', 'Edit…'),
    fields: { Description: 'The online shop', 'Memory (GiB)': '1.5' },
    submit: 'Save',
    procedure: 'projects.update',
  },
  {
    form: 'projects/BudgetsDialog',
    prepare: (replica) => mutateAndWait(replica, 'projects.create', { metadata: { name: 'lab' } }),
    path: '/projects',
    open: byMenu('lab', 'Budgets…'),
    fields: { 'Resources of each kind': '5' },
    submit: 'Save',
    procedure: 'projects.update',
  },
  {
    form: 'alerts/MuteDialog',
    prepare: createUnmanagedVm,
    path: '/incidents',
    open: async (page) => {
      await page.getByRole('link', { name: /^Timeline: .*unmanaged/i }).click();
      await page.getByRole('button', { name: 'Mute…' }).click();
    },
    fields: { Reason: 'The VM will be adopted' },
    submit: 'Mute',
    procedure: 'alerts.mute',
  },
  // This entry adopts the VM that caused the incident of the previous entry.
  {
    form: 'hosts/AdoptDialog',
    path: '/hosts',
    open: byMenu('stray', 'Adopt…'),
    fields: { 'Target project': 'default', Labels: 'app=web' },
    submit: 'Adopt',
    procedure: 'vms.adoptUnmanaged',
  },
  {
    form: 'settings/SettingsDialog',
    path: '/settings',
    open: byButton('Edit Failover'),
    fields: { 'HA failover delay': '1m' },
    submit: 'Save',
    procedure: 'settings.update',
  },
  {
    form: 'hosts/SuspendDialog',
    path: '/hosts',
    open: byButton('Suspend HA…'),
    fields: { Reason: 'New switch' },
    submit: 'Suspend HA',
    procedure: 'ha.suspend',
  },
  {
    form: 'control-plane/DrainDialog',
    path: '/control-plane',
    open: byMenu(NODE, 'Drain…'),
    fields: { Reason: 'New disk' },
    submit: `Drain ${NODE}`,
    procedure: 'cluster.beginMaintenance',
  },
];
