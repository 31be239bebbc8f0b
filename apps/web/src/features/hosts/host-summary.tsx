import type { Node } from '@quorate/core/api/nodes';
import { describeLinkFault, describeNodeDiskIo, getUsableMemoryBytes } from '@quorate/core/nodes/node';
import { ENABLE_NODE_COMMAND, LINK_CLASSES } from '../../components/compute-components';
import { Help } from '../../components/help';
import { hostPagePath } from '../../components/host-link';
import { NETWORK_MODES } from '../../components/network-display';
import { PageLink } from '../../components/page-link';
import { RelativeTime } from '../../components/time-text';
import { capitalizeSentence, formatBytes, formatPlural } from '../../lib/format';
import { pageLink } from '../../lib/page-link';
import { Fact } from '../../ui/fact';
import { Panel } from '../../ui/panel';
import { WarningText } from '../../ui/warning-text';
import { CpuUsage, FreeDisk, MemoryUsage, Virtualization } from './host-facts';
import { describeRoles, type Host } from './join-hosts';
import type { HostLoad } from './use-hosts';

export const HostSummary = ({ host, load }: { readonly host: Host; readonly load: HostLoad }) => {
  const { member, node } = host;
  return (
    <Panel title="Summary">
      <dl className="grid grid-cols-2 gap-x-4 gap-y-3 md:grid-cols-4">
        <Fact name="Roles">
          {describeRoles(host)}
          {!node?.status.qemuVersion && (
            <Help topic="running VMs" text={`To run VMs, run "${ENABLE_NODE_COMMAND}" on the host.`} />
          )}
        </Fact>
        <Fact name="Quorate">{node?.status.quorateVersion ?? member?.quorateVersion ?? 'unknown'}</Fact>
        <Fact name="CPU">
          <CpuUsage host={host} load={load} />
        </Fact>
        <Fact name="Memory">
          <MemoryUsage host={host} load={load} />
        </Fact>
        {node && <VmFacts {...node} />}
      </dl>
      {node &&
        listWarnings(node.status).map((text) => <WarningText key={text}>{capitalizeSentence(text)}</WarningText>)}
    </Panel>
  );
};

const listWarnings = ({ isAlive, kvmFailure, linkFaults = [], network, watchdogFailure }: Node['status']): string[] => [
  ...(kvmFailure ? [`KVM is not available: ${kvmFailure}`] : []),
  ...(watchdogFailure ? [`Watchdog: ${watchdogFailure}`] : []),
  ...(isAlive ? linkFaults.map((fault) => `Failing pings: ${describeLinkFault(fault)}`) : []),
  ...(network?.problems ?? []),
];

const VmFacts = ({ metadata, status }: Node) => {
  const { network, storageMemoryBytes, used } = status;
  const diskIo = describeNodeDiskIo(status).join('; ');
  const missing = network?.missing.length ? ` Missing: ${network.missing.join(', ')}.` : '';
  return (
    <>
      <Fact name="VMs">
        <PageLink href={hostPagePath(metadata.name, 'vms')} className={LINK_CLASSES}>
          {formatPlural(used.vms, 'VM')}
        </PageLink>
      </Fact>
      <Fact name="Allocated">
        {formatPlural(used.cpus, 'vCPU')}, {formatBytes(used.memoryBytes)} of{' '}
        {formatBytes(getUsableMemoryBytes(status))}
      </Fact>
      <Fact name={`Virtualization (${status.arch})`}>
        <Virtualization {...status} />
        {diskIo !== '' && <Help topic="disk I/O" text={`Disks: ${diskIo}.`} />}
      </Fact>
      <Fact name="Data disk">
        <FreeDisk {...status} />
      </Fact>
      {network && (
        <Fact name="Networking">
          {NETWORK_MODES[network.mode].label}
          <Help topic="networking" text={`${NETWORK_MODES[network.mode].detail}.${missing}`} />
        </Fact>
      )}
      {status.pools.length > 0 && (
        <Fact name="Storage pools">
          <span className="flex flex-wrap gap-x-3">
            {status.pools.map((pool) => (
              <PageLink key={pool} href={pageLink('/storage', { name: pool })} className={LINK_CLASSES}>
                {pool}
              </PageLink>
            ))}
          </span>
        </Fact>
      )}
      <ListFact name="Networks" values={status.networks} />
      <ListFact name="Addresses" values={(status.addresses ?? []).map((cidr) => cidr.replace(/\/32$/, ''))} />
      <ListFact name="Reserved for Ceph" values={storageMemoryBytes ? [formatBytes(storageMemoryBytes)] : []} />
      <ListFact name="Labels" values={Object.entries(metadata.labels).map(([key, value]) => `${key}=${value}`)} />
      {!status.isAlive && (
        <Fact name="Last seen">
          <RelativeTime at={status.since} />
        </Fact>
      )}
    </>
  );
};

const ListFact = ({ name, values }: { readonly name: string; readonly values: readonly string[] }) =>
  values.length > 0 && (
    <Fact name={name}>
      <span className="wrap-anywhere">{values.join(', ')}</span>
    </Fact>
  );
