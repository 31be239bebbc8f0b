'use client';

import type { Vm } from '@quorate/core/api/vms';
import { listNicAddresses } from '@quorate/core/vms/guest-addresses';
import { describeMigration, describeRelay } from '@quorate/core/vms/migration-report';
import { formatVmSetting, getVmSettings, VM_SETTING_ENTRIES } from '@quorate/core/vms/vm-settings';
import { Pencil } from 'lucide-react';
import type { ReactNode } from 'react';
import { Code, LINK_CLASSES, vmPagePath } from '../../components/compute-components';
import { HostLink } from '../../components/host-link';
import { PageLink } from '../../components/page-link';
import { RelativeTime } from '../../components/time-text';
import { formatBytes } from '../../lib/format';
import { useIsMember } from '../../lib/project-context';
import { Button } from '../../ui/button';
import { Fact } from '../../ui/fact';
import { Panel } from '../../ui/panel';
import { GuestCredentials } from './console-panel';
import type { CreatedVm } from './create-vm-page';
import { VmMetadataPanel } from './vm-metadata-panel';
import { VmNetworkPanel } from './vm-network-panel';
import { VmProtectionPanel } from './vm-protection-panel';
import { EditableFact, PendingValue, SizeFacts, Uptime, type VmPanelProps } from './vm-values';

type VmSummaryProps = VmPanelProps & {
  /** The credentials of a VM that was just created. */
  readonly signIn: CreatedVm['signIn'];
  readonly charts: ReactNode;
};

/** The Summary tab of a VM. Details that only troubleshooting needs are collapsed at the end. */
export const VmSummary = ({ signIn, charts, ...props }: VmSummaryProps) => (
  <>
    <div className="grid grid-cols-1 gap-4 lg:grid-cols-2 xl:grid-cols-[3fr_2fr]">
      <Panel title="Overview" flush>
        {signIn && <GuestCredentials {...signIn} />}
        <OverviewFacts {...props} />
      </Panel>
      <VmProtectionPanel {...props} />
    </div>
    {charts}
    <div className="grid grid-cols-1 gap-4 lg:grid-cols-2">
      <VmNetworkPanel vm={props.vm} />
      <VmMetadataPanel vm={props.vm} />
    </div>
    <SettingsPanel {...props} />
    <Details vm={props.vm} />
  </>
);

const OverviewFacts = ({ vm, actions }: VmPanelProps) => {
  const { metadata, spec, status } = vm;
  const isMember = useIsMember();
  return (
    <dl className="grid grid-cols-2 gap-4 p-4 sm:grid-cols-3">
      <Fact name="IP addresses" wide>
        {status.nics.length === 0 && 'None (no NICs)'}
        {status.nics.map(({ mac, network, ...nic }) => (
          <span key={mac} className="block wrap-anywhere">
            {listNicAddresses(nic).join(', ') || 'External DHCP'} <span className="text-soft">({network})</span>
          </span>
        ))}
      </Fact>
      <Fact name="Host">
        <HostLink name={status.node} />
      </Fact>
      <SizeFacts vm={vm} actions={actions} />
      <Fact name="Disks">
        {status.disks.map((disk) => (
          <span key={disk.volume} className="block pb-1">
            <PageLink href={vmPagePath(metadata.fullName, 'hardware')} className={LINK_CLASSES}>
              {formatBytes(disk.sizeBytes)}
            </PageLink>{' '}
            <span className="text-soft">on {disk.pool}</span>
          </span>
        ))}
      </Fact>
      <EditableFact name="Name" label="Rename the VM" action={actions.getAction(vm, 'rename')}>
        {metadata.name}
      </EditableFact>
      {isMember ? (
        <Fact name="Project">{metadata.project}</Fact>
      ) : (
        <EditableFact name="Project" label="Move the VM to another project" action={actions.getAction(vm, 'move')}>
          {metadata.project}
        </EditableFact>
      )}
      <Fact name="Image">
        <span className="wrap-anywhere">{status.disks[0]?.image ?? status.bootIso ?? spec.iso ?? 'None'}</span>
      </Fact>
      <Fact name="Uptime">
        <Uptime vm={vm} />
        <span className="block text-xs text-soft">since start, resume or migration</span>
      </Fact>
      <Fact name="Created">
        {metadata.createdAt && <RelativeTime at={metadata.createdAt} />}{' '}
        <span className="text-soft">by {metadata.createdBy}</span>
      </Fact>
      <Fact name="Guest agent">{status.hasGuestAgent ? 'Connected' : 'Not connected'}</Fact>
      {status.lastMigration && (
        <Fact name="Last migration" wide>
          <RelativeTime at={status.lastMigration.finishedAt} />: {describeMigration(status.lastMigration)}
          {status.lastMigration.relayReason && (
            <span className="block text-xs text-soft wrap-anywhere">
              {describeRelay(status.lastMigration.relayReason)}
            </span>
          )}
        </Fact>
      )}
    </dl>
  );
};

const formatSetting = (value: unknown): string => formatVmSetting(value).replaceAll(',', ', ');

const SettingsPanel = ({ vm, actions }: VmPanelProps) => {
  const settings = getVmSettings(vm.spec);
  const running = vm.status.running && getVmSettings(vm.status.running);
  const { label, disabledReason = null, onSelect } = actions.getAction(vm, 'settings');
  const editButton = (
    <Button size="small" icon={Pencil} disabledReason={disabledReason} onClick={onSelect}>
      {label}
    </Button>
  );
  return (
    <Panel title="Settings" actions={editButton}>
      <dl className="grid grid-cols-2 gap-4 sm:grid-cols-4 xl:grid-cols-7">
        {VM_SETTING_ENTRIES.map(([name, setting]) => (
          <Fact key={name} name={setting.label}>
            <PendingValue
              running={running && setting.needsRestart ? formatSetting(running[name]) : undefined}
              value={formatSetting(settings[name])}
            />
          </Fact>
        ))}
      </dl>
    </Panel>
  );
};

const Details = ({ vm: { metadata, status } }: { readonly vm: Vm }) => (
  <details className="rounded-xl border border-line bg-surface shadow-panel">
    <summary className="cursor-pointer rounded-xl px-4 py-3 text-sm font-semibold">Technical details</summary>
    <dl className="grid grid-cols-2 gap-4 border-t border-line p-4">
      <Fact name="VM ID">
        <span className="font-mono text-xs wrap-anywhere">{metadata.id}</span>
      </Fact>
      <Fact name="QEMU process ID">{status.pid ?? '–'}</Fact>
      <Fact name="Conditions" wide>
        {status.conditions.length === 0 && 'None'}
        {status.conditions.map(({ type, status: value, reason, message, since }) => (
          <span key={type} className="flex flex-wrap items-baseline gap-x-3 py-1">
            <span className="font-medium">
              {type}: {value}
            </span>
            <Code>{reason}</Code>
            <span className="text-soft wrap-anywhere">{message}</span>
            <span className="ml-auto text-xs text-soft">
              changed <RelativeTime at={since} />
            </span>
          </span>
        ))}
      </Fact>
    </dl>
  </details>
);
