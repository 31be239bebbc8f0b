'use client';

import type { Vm } from '@quorate/core/api/vms';
import { listNicAddresses } from '@quorate/core/compute/guest-addresses';
import { describeMigration, describeRelay } from '@quorate/core/compute/migration-report';
import { formatVmSetting, getVmSettings, VM_SETTING_ENTRIES } from '@quorate/core/compute/vm-settings';
import { useNow } from '../../components/clock';
import { ClusterLink, Code, LINK_CLASSES, vmPagePath } from '../../components/compute-components';
import { PageLink } from '../../components/page-link';
import { RelativeTime } from '../../components/time-text';
import { usePools, useVmBackups } from '../../lib/compute-queries';
import { formatBytes, formatSpan } from '../../lib/format';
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
      <Conditions vm={vm} />
    </Panel>
    <VmMetadataPanel vm={vm} />
  </div>
);

const Conditions = ({ vm: { conditions } }: { readonly vm: Vm }) => {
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
        <ClusterLink href="/nodes">{vm.node}</ClusterLink>
      </Fact>
      <Fact name="IP addresses" wide>
        {vm.nics.length === 0 && 'None (no NICs)'}
        {vm.nics.map(({ mac, network, ...nic }) => (
          <span key={mac} className="block wrap-anywhere">
            {listNicAddresses(nic).join(', ') || 'External DHCP'} <span className="text-soft">({network})</span>
          </span>
        ))}
      </Fact>
      <Fact name="Guest agent">{vm.hasGuestAgent ? 'Connected' : 'Not connected'}</Fact>
      <Fact name="Uptime">
        {vm.state === 'running' && !vm.isStale && vm.since !== null ? formatSpan(nowMs - Date.parse(vm.since)) : '–'}
        <span className="block text-xs text-soft">since the last start, resume or migration</span>
      </Fact>
      <Fact name="Pending changes">
        {vm.isRestartNeeded ? <StatusLabel tone="info">Reboot required</StatusLabel> : 'None'}
      </Fact>
      <Fact name="Last backup">
        <LastBackup name={vm.name} />
      </Fact>
      <Fact name="Created">
        <RelativeTime at={vm.createdAt} /> <span className="text-soft">by {vm.createdBy}</span>
      </Fact>
      <Fact name="QEMU process ID">{vm.pid ?? '–'}</Fact>
      {vm.lastMigration && (
        <Fact name="Last migration" wide>
          <RelativeTime at={vm.lastMigration.finishedAt} />: {describeMigration(vm.lastMigration)}
          {vm.lastMigration.relayReason && (
            <span className="block text-xs text-soft wrap-anywhere">{describeRelay(vm.lastMigration.relayReason)}</span>
          )}
        </Fact>
      )}
      <Fact name="VM ID" wide>
        <span className="font-mono text-xs wrap-anywhere">{vm.id}</span>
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
  const pool = usePools().data?.pools.find(({ name }) => name === vm.disks[0]?.pool);
  return (
    <dl className={FACT_GRID_CLASSES}>
      <Fact name="vCPUs">{vm.cpus}</Fact>
      <Fact name="Memory">{formatBytes(vm.memoryBytes)}</Fact>
      <Fact name="Disks">
        {vm.disks.map((disk) => (
          <span key={disk.volume} className="block">
            {formatBytes(disk.sizeBytes)} <span className="text-soft">(pool {disk.pool})</span>
          </span>
        ))}
      </Fact>
      <Fact name="Image">{vm.disks[0]?.image ?? 'None'}</Fact>
      <Fact name="CD drives">{[vm.bootIso ?? vm.iso, vm.secondIso].filter(Boolean).join(', ') || 'Empty'}</Fact>
      <Fact name="High availability (HA)" wide>
        {vm.ha ? 'Enabled' : 'Disabled'}
        <span className="block text-xs text-soft">
          {vm.ha
            ? `If its node fails, the VM is restarted on another node. ${pool ? describeFencing(pool) : ''}`
            : 'If its node fails, the VM stays down until the node is back. The VM then starts automatically if it was running.'}
        </span>
      </Fact>
    </dl>
  );
};

const SettingFacts = ({ vm }: { readonly vm: Vm }) => {
  const settings = getVmSettings(vm);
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
