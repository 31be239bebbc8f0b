import type { Vm } from '@quorate/core/api/vms';
import { formatForward } from '@quorate/core/vms/forward';
import { listNicAddresses } from '@quorate/core/vms/guest-addresses';
import { describeMigration, describeRelay } from '@quorate/core/vms/migration-report';
import type { ReactNode } from 'react';
import { LINK_CLASSES, vmPagePath } from '../../components/compute-components';
import { Help } from '../../components/help';
import { loadBalancerPath } from '../../components/network-display';
import { PageLink } from '../../components/page-link';
import { RelativeTime } from '../../components/time-text';
import { useLoadBalancers } from '../../lib/compute-queries';
import { formatBytes } from '../../lib/format';
import { CopyButton } from '../../ui/copy-button';
import { Fact } from '../../ui/fact';
import { Panel } from '../../ui/panel';
import { GuestCredentials } from './console-panel';
import type { CreatedVm } from './create-vm-page';
import { VmLabels } from './vm-labels';
import { VmProtectionPanel } from './vm-protection-panel';
import { EditableFact, SizeFacts, Uptime, type VmPanelProps } from './vm-values';

type VmSummaryProps = VmPanelProps & {
  /** The credentials of a VM that was just created. */
  readonly signIn: CreatedVm['signIn'];
  readonly charts: ReactNode;
};

/** The Summary tab of a VM. */
export const VmSummary = ({ signIn, charts, ...props }: VmSummaryProps) => (
  <>
    <div className="grid grid-cols-1 gap-3 lg:grid-cols-[3fr_2fr]">
      <Panel title="Overview" flush>
        {signIn && <GuestCredentials {...signIn} />}
        <dl className="grid grid-flow-dense grid-cols-2 gap-x-4 gap-y-3 px-4 py-3 wrap-anywhere sm:grid-cols-4">
          <OverviewFacts {...props} />
          <NetworkFacts vm={props.vm} />
          <MetadataFacts {...props} />
        </dl>
      </Panel>
      <VmProtectionPanel {...props} />
    </div>
    {charts}
  </>
);

const OverviewFacts = ({ vm, actions }: VmPanelProps) => {
  const { metadata, spec, status } = vm;
  return (
    <>
      <SizeFacts vm={vm} actions={actions} />
      <Fact name="Disks">
        {status.disks.map((disk) => (
          <PageLink
            key={disk.volume}
            href={vmPagePath(metadata.fullName, 'hardware')}
            className="-my-0.5 block py-0.5 hover:underline not-first:mt-0.5"
          >
            {formatBytes(disk.sizeBytes)} <span className="text-soft">on {disk.pool}</span>
          </PageLink>
        ))}
      </Fact>
      <Fact name="Image">{status.disks[0]?.image ?? status.bootIso ?? spec.iso ?? 'None'}</Fact>
      <Fact name="Uptime">
        <span title="Since the VM was last started, resumed or migrated">
          <Uptime vm={vm} />
        </span>
      </Fact>
      <Fact name="Guest agent">{status.hasGuestAgent ? 'Connected' : 'Not connected'}</Fact>
      <Fact name="Project">{metadata.project}</Fact>
      <Fact name="Created">
        {metadata.createdAt && <RelativeTime at={metadata.createdAt} />}{' '}
        <span className="text-soft">by {metadata.createdBy}</span>
      </Fact>
    </>
  );
};

/** Omits the kinds of value that the VM does not have. */
const NetworkFacts = ({ vm: { metadata, status } }: { readonly vm: Vm }) => {
  const dnsNames = [...new Set(status.nics.flatMap(({ dnsName }) => dnsName ?? []))];
  const forwards = status.nics.flatMap((nic) => nic.forwards.map((forward) => formatForward(forward)));
  const balancers = (useLoadBalancers().data?.items ?? []).flatMap(({ metadata: { fullName: name }, status }) =>
    status.backends.filter(({ vm }) => vm === metadata.fullName).map(({ health }) => ({ name, health })),
  );
  if (status.nics.length === 0) return <Fact name="IP addresses">None (no NICs)</Fact>;
  return (
    <>
      <Fact name="IP addresses" wide>
        {status.nics.map(({ mac, network, ...nic }) => (
          <span key={mac} className="block">
            {listNicAddresses(nic).join(', ') || 'External DHCP'} <span className="text-soft">({network})</span>
          </span>
        ))}
      </Fact>
      <Fact name="SSH" wide>
        {[`quorate ssh ${metadata.fullName}`, ...(status.ssh ? [status.ssh.command] : [])].map((command) => (
          <span key={command} className="flex items-center gap-1">
            <code className="font-mono text-xs">{command}</code>
            <CopyButton text={command} description={command} />
          </span>
        ))}
      </Fact>
      {dnsNames.length > 0 && (
        <Fact name="DNS names" wide>
          {dnsNames.join(', ')}
        </Fact>
      )}
      {forwards.length > 0 && (
        <Fact name="Forwarded ports (host:VM)" wide>
          {forwards.join(', ')}
        </Fact>
      )}
      {balancers.length > 0 && (
        <Fact name="Load balancers" wide>
          {balancers.map(({ name, health }) => (
            <span key={name} className="block pb-1">
              <PageLink href={loadBalancerPath(name)} className={LINK_CLASSES}>
                {name}
              </PageLink>{' '}
              <span className="text-soft">({health})</span>
            </span>
          ))}
        </Fact>
      )}
    </>
  );
};

const MetadataFacts = ({ vm, actions }: VmPanelProps) => {
  const { labels, description } = vm.metadata;
  const migration = vm.status.lastMigration;
  return (
    <>
      <EditableFact wide name="Labels" label="Edit labels…" action={actions.getAction(vm, 'labels')}>
        {Object.keys(labels).length === 0 ? 'None' : <VmLabels labels={labels} />}
      </EditableFact>
      {description && (
        <Fact name="Description" wide>
          <span className="whitespace-pre-wrap">{description}</span>
        </Fact>
      )}
      {migration && (
        <Fact name="Last migration" wide>
          <RelativeTime at={migration.finishedAt} />: {describeMigration(migration)}
          {migration.relayReason && <Help topic="the slow transfer" text={describeRelay(migration.relayReason)} />}
        </Fact>
      )}
    </>
  );
};
