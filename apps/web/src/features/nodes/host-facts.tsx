// Components that each show one property of a host. The list of hosts and the page of a host share them.

import type { Node } from '@quorate/core/api/nodes';
import type { Member } from '@quorate/core/cluster/member';
import { getUsableMemoryBytes } from '@quorate/core/nodes/node';
import { Code, ENABLE_NODE_COMMAND, Meter } from '../../components/compute-components';
import { MemberPhaseLabel } from '../../components/member-phase-label';
import { NETWORK_MODES } from '../../components/network-display';
import { RelativeTime } from '../../components/time-text';
import { capitalize, capitalizeSentence, formatBytes, formatPlural } from '../../lib/format';
import { StatusLabel } from '../../ui/status-label';
import type { Tone } from '../../ui/tone';
import { WarningText } from '../../ui/warning-text';
import type { Host } from './join-hosts';
import type { HostLoad } from './use-hosts';

const STATES = {
  ready: ['ready', 'ok'],
  'not-ready': ['not ready', 'critical'],
  cordoned: ['cordoned', 'info'],
  maintenance: ['maintenance', 'info'],
} as const satisfies Record<Node['status']['state'], readonly [string, Tone]>;
const NOTE_CLASSES = 'block text-xs whitespace-nowrap text-soft';

export const Unknown = () => <span className="text-faint">unknown</span>;

export const isCordoned = ({ status }: Node): boolean =>
  status.isCordoned === true || status.state === 'cordoned' || status.state === 'maintenance';

/** Shows the health of the host's replica, and its role in etcd. */
export const ReplicaState = ({ member }: { readonly member: Member | null }) =>
  member === null ? (
    <span className="text-faint">none</span>
  ) : (
    <>
      <MemberPhaseLabel member={member} />
      <span className={NOTE_CLASSES}>
        {capitalize(member.role)}
        {member.isLeader && ', leader'}
        {member.maintenance && ', in maintenance'}
      </span>
    </>
  );

type NodeStateProps = { readonly node: Node | null; readonly areNodesKnown: boolean };

/** Shows the state of the host's node, followed by its problems. */
export const NodeState = ({ node, areNodesKnown }: NodeStateProps) => {
  if (node === null) return areNodesKnown ? <span className="text-faint">none</span> : <Unknown />;
  const { status } = node;
  const [label, tone] = STATES[status.state];
  return (
    <div className="flex flex-col items-start">
      <StatusLabel tone={tone}>
        <span className="inline-block first-letter:uppercase">{label}</span>
      </StatusLabel>
      {isCordoned(node) && <span className={NOTE_CLASSES}>accepts no new VMs</span>}
      {!status.isAlive && (
        <span className={NOTE_CLASSES}>
          last seen <RelativeTime at={status.since} />
        </span>
      )}
      {status.isAlive &&
        status.lostPools?.map((pool) => (
          <StatusLabel key={pool} tone="critical">
            lost pool {pool}
          </StatusLabel>
        ))}
      {status.unmanagedVms !== undefined && (
        <StatusLabel tone="warning">{formatPlural(status.unmanagedVms, 'unmanaged VM')}</StatusLabel>
      )}
      {status.watchdogFailure && <StatusLabel tone="warning">watchdog not armed</StatusLabel>}
      {status.network && status.network.problems.length > 0 && (
        <StatusLabel tone="warning">{formatPlural(status.network.problems.length, 'network problem')}</StatusLabel>
      )}
    </div>
  );
};

type UsageProps = { readonly host: Host; readonly load: HostLoad };

/** Shows the measured CPU usage of the whole host, and the vCPUs that are allocated to VMs. */
export const CpuUsage = ({ host: { name, node }, load }: UsageProps) => {
  const percent = load?.['cpuPercent'];
  return (
    <>
      {percent === undefined ? (
        <Unknown />
      ) : (
        <Meter label={`CPU usage of ${name}`} used={percent} total={100}>
          {Math.round(percent)}%{node && ` of ${formatPlural(node.status.cpus, 'CPU')}`}
        </Meter>
      )}
      {node && (
        <span className={`pt-1 ${NOTE_CLASSES}`}>
          {formatPlural(node.status.used.cpus, 'vCPU')} allocated
          {percent === undefined && `, ${formatPlural(node.status.cpus, 'CPU')}`}
        </span>
      )}
    </>
  );
};

/** Shows the measured memory usage of the whole host, and the memory that is allocated to VMs. */
export const MemoryUsage = ({ host: { name, node }, load }: UsageProps) => {
  const used = load?.['memoryUsedBytes'];
  const total = load?.['memoryTotalBytes'];
  return (
    <>
      {used === undefined || total === undefined ? (
        <Unknown />
      ) : (
        <Meter label={`Memory usage of ${name}`} used={used} total={total}>
          {formatBytes(used)} of {formatBytes(total)}
        </Meter>
      )}
      {node && (
        <span className={`pt-1 ${NOTE_CLASSES}`}>
          {formatBytes(node.status.used.memoryBytes)} of {formatBytes(getUsableMemoryBytes(node.status))} allocated
        </span>
      )}
      {node?.status.storageMemoryBytes ? (
        <span className={NOTE_CLASSES}>{formatBytes(node.status.storageMemoryBytes)} reserved for Ceph</span>
      ) : null}
    </>
  );
};

export const FreeDisk = ({ freeDiskBytes }: Pick<Node['status'], 'freeDiskBytes'>) =>
  freeDiskBytes === null ? <Unknown /> : <span className="whitespace-nowrap">{formatBytes(freeDiskBytes)} free</span>;

/** Shows whether the node runs VMs with KVM or with emulation (TCG), or has no QEMU. */
export const Virtualization = ({
  accel,
  kvmFailure,
  qemuVersion,
}: Pick<Node['status'], 'accel' | 'kvmFailure' | 'qemuVersion'>) => (
  <>
    <StatusLabel tone={kvmFailure || accel === null ? 'warning' : accel === 'kvm' ? 'ok' : 'info'}>
      {accel === 'kvm' ? 'KVM' : accel === 'tcg' ? 'emulation' : 'QEMU not installed'}
    </StatusLabel>
    <span className="block min-w-24 text-xs text-soft">
      {qemuVersion === null ? (
        <Code>{ENABLE_NODE_COMMAND}</Code>
      ) : (
        `QEMU ${qemuVersion}${accel === 'tcg' ? ', slow without KVM' : ''}`
      )}
    </span>
    {kvmFailure && <span className="block text-xs text-soft">KVM is not available: {kvmFailure}</span>}
  </>
);

/** Shows whether the node provides overlay networks, and which programs or kernel features it lacks. */
export const Networking = ({ network }: Pick<Node['status'], 'network'>) => {
  if (!network) return <span className="text-faint">unknown</span>;
  const { label, tone, detail } = NETWORK_MODES[network.mode];
  return (
    <div>
      <StatusLabel tone={network.problems.length > 0 ? 'warning' : tone}>{label}</StatusLabel>
      <span className="block text-xs text-soft">{detail}</span>
      {network.missing.length > 0 && (
        <span className="block text-xs text-soft">Missing: {network.missing.join(', ')}</span>
      )}
      {network.problems.length > 0 && (
        <details>
          <summary className="rounded-sm py-1 text-xs text-warning">
            {formatPlural(network.problems.length, 'problem')}
          </summary>
          {network.problems.map((problem) => (
            <WarningText key={problem}>{capitalizeSentence(problem)}</WarningText>
          ))}
        </details>
      )}
    </div>
  );
};
