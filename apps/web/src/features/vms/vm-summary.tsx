'use client';

import type { Vm } from '@quorate/core/api/vms';
import { listNicAddresses } from '@quorate/core/compute/guest-addresses';
import { describeMigration, describeRelay } from '@quorate/core/compute/migration-report';
import { formatVmSetting, getVmSettings, VM_SETTING_ENTRIES } from '@quorate/core/compute/vm-settings';
import { toBytes } from '@quorate/core/resources/size';
import { useNow } from '../../components/clock';
import { ClusterLink, Code, LINK_CLASSES, vmPagePath } from '../../components/compute-components';
import { PageLink } from '../../components/page-link';
import { RelativeTime } from '../../components/time-text';
import { usePools, useVmBackups } from '../../lib/compute-queries';
import { formatBytes, formatSpan } from '../../lib/format';
import { findResource } from '../../lib/resources';
import { Fact } from '../../ui/fact';
import { Panel } from '../../ui/panel';
import { StatusLabel } from '../../ui/status-label';
import { VerificationMark } from './backup-row';
import { GuestCredentials } from './console-panel';
import type { CreatedVm } from './create-vm-dialog';
import { describeFencing } from './describe-vm';
import { VmMetadataPanel } from './vm-metadata-panel';
import { VmNetworkPanel } from './vm-network-panel';
import { VmStateMark } from './vm-state-mark';

const FACT_GRID_CLASSES = 'grid grid-cols-2 gap-4 p-4';

/** The Summary tab of a VM. `signIn` holds the credentials of a VM that was just created. */
export const VmSummary = ({ vm, signIn }: { readonly vm: Vm; readonly signIn: CreatedVm['signIn'] }) => (
  <div className="grid grid-cols-1 gap-4 lg:grid-cols-2">
    <Panel title="Status" flush>
      {signIn && <GuestCredentials {...signIn} />}
      <StatusFacts vm={vm} />
    </Panel>
    <Panel title="Configuration" flush>
      <ConfigurationFacts vm={vm} />
    </Panel>
    <div className="flex flex-col gap-4 lg:col-span-2">
      <VmNetworkPanel vm={vm} />
      <Panel title="Settings" flush>
        <SettingFacts vm={vm} />
      </Panel>
    </div>
    <Panel title="Conditions" flush>
      <Conditions conditions={vm.status.conditions} />
    </Panel>
    <VmMetadataPanel vm={vm} />
  </div>
);

const Conditions = ({ conditions }: Pick<Vm['status'], 'conditions'>) => {
  if (conditions.length === 0) return <p className="p-4 text-soft">No conditions have been reported.</p>;
  return (
    <ul className="divide-y divide-line">
      {conditions.map(({ type, status, reason, message, since }) => (
        <li key={type} className="flex flex-col gap-0.5 px-4 py-3">
          <span className="flex flex-wrap items-baseline gap-x-3">
            <span className="font-medium">
              {type}: {status}
            </span>
            <Code>{reason}</Code>
            <span className="ml-auto text-xs text-soft">
              changed <RelativeTime at={since} />
            </span>
          </span>
          <span className="text-soft wrap-anywhere">{message}</span>
        </li>
      ))}
    </ul>
  );
};

const StatusFacts = ({ vm }: { readonly vm: Vm }) => {
  const nowMs = useNow();
  return (
    <dl className={FACT_GRID_CLASSES}>
      <Fact name="State">
        <VmStateMark vm={vm} />
      </Fact>
      <Fact name="Node">
        <ClusterLink href="/nodes">{vm.status.node}</ClusterLink>
      </Fact>
      <Fact name="IP addresses" wide>
        {vm.status.nics.length === 0 && 'None (no NICs)'}
        {vm.status.nics.map(({ mac, network, ...nic }) => (
          <span key={mac} className="block wrap-anywhere">
            {listNicAddresses(nic).join(', ') || 'External DHCP'} <span className="text-soft">({network})</span>
          </span>
        ))}
      </Fact>
      <Fact name="Guest agent">{vm.status.hasGuestAgent ? 'Connected' : 'Not connected'}</Fact>
      <Fact name="Uptime">
        {vm.status.state === 'running' && !vm.status.isStale && vm.status.since !== null
          ? formatSpan(nowMs - Date.parse(vm.status.since))
          : '–'}
        <span className="block text-xs text-soft">since the last start, resume or migration</span>
      </Fact>
      <Fact name="Pending changes">
        {vm.status.isRestartNeeded ? <StatusLabel tone="info">Reboot required</StatusLabel> : 'None'}
      </Fact>
      <Fact name="Last backup">
        <LastBackup name={vm.metadata.fullName} />
      </Fact>
      <Fact name="Created">
        {vm.metadata.createdAt && <RelativeTime at={vm.metadata.createdAt} />}{' '}
        <span className="text-soft">by {vm.metadata.createdBy}</span>
      </Fact>
      <Fact name="QEMU process ID">{vm.status.pid ?? '–'}</Fact>
      {vm.status.lastMigration && (
        <Fact name="Last migration" wide>
          <RelativeTime at={vm.status.lastMigration.finishedAt} />: {describeMigration(vm.status.lastMigration)}
          {vm.status.lastMigration.relayReason && (
            <span className="block text-xs text-soft wrap-anywhere">
              {describeRelay(vm.status.lastMigration.relayReason)}
            </span>
          )}
        </Fact>
      )}
      <Fact name="VM ID" wide>
        <span className="font-mono text-xs wrap-anywhere">{vm.metadata.id}</span>
      </Fact>
    </dl>
  );
};

const LastBackup = ({ name }: { readonly name: string }) => {
  const query = useVmBackups(name);
  if (query.data === undefined) return query.isError ? 'Unavailable' : 'Loading…';
  const [latest] = query.data.backups;
  if (latest === undefined)
    return (
      <PageLink href={vmPagePath(name, 'backups')} className={LINK_CLASSES}>
        No backups yet
      </PageLink>
    );
  return (
    <span className="flex flex-wrap items-center gap-x-3">
      <RelativeTime at={latest.takenAt} /> <VerificationMark backup={latest} />
    </span>
  );
};

const ConfigurationFacts = ({ vm }: { readonly vm: Vm }) => {
  const pool = findResource(usePools().data?.items, vm.status.disks[0]?.pool);
  return (
    <dl className={FACT_GRID_CLASSES}>
      <Fact name="vCPUs">{vm.spec.cpus}</Fact>
      <Fact name="Memory">{formatBytes(toBytes(vm.spec.memory))}</Fact>
      <Fact name="Disks">
        {vm.status.disks.map((disk) => (
          <span key={disk.volume} className="block">
            {formatBytes(disk.sizeBytes)} <span className="text-soft">(pool {disk.pool})</span>
          </span>
        ))}
      </Fact>
      <Fact name="Image">{vm.status.disks[0]?.image ?? 'None'}</Fact>
      <Fact name="CD drives">
        {[vm.status.bootIso ?? vm.spec.iso, vm.spec.secondIso].filter(Boolean).join(', ') || 'Empty'}
      </Fact>
      <Fact name="High availability (HA)" wide>
        {vm.spec.ha ? 'Enabled' : 'Disabled'}
        <span className="block text-xs text-soft">
          {vm.spec.ha
            ? `If its node fails, the VM is restarted on another node. ${pool ? describeFencing(pool) : ''}`
            : 'If its node fails, the VM stays down until the node is back. The VM then starts automatically if it was running.'}
        </span>
      </Fact>
    </dl>
  );
};

const SettingFacts = ({ vm }: { readonly vm: Vm }) => {
  const settings = getVmSettings(vm.spec);
  return (
    <dl className={`${FACT_GRID_CLASSES} sm:grid-cols-4 xl:grid-cols-6`}>
      {VM_SETTING_ENTRIES.map(([name, { label }]) => (
        <Fact key={name} name={label}>
          {formatVmSetting(settings[name]).replaceAll(',', ', ')}
        </Fact>
      ))}
    </dl>
  );
};
