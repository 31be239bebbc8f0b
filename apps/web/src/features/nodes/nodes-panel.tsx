'use client';

import type { Node } from '@quorate/core/api/nodes';
import { Plus, Server } from 'lucide-react';
import {
  Code,
  ColumnHeads,
  ComputeFailure,
  ENABLE_NODE_COMMAND,
  LINK_CLASSES,
  Meter,
} from '../../components/compute-components';
import { ListState } from '../../components/list-state';
import { NETWORK_MODES } from '../../components/network-display';
import { NoUsableNodeNotice } from '../../components/no-usable-node-notice';
import { usePageContext } from '../../components/page-context';
import { PageLink } from '../../components/page-link';
import { RelativeTime } from '../../components/time-text';
import { useYamlView } from '../../components/yaml-view';
import { useApi } from '../../lib/api-context';
import { useComputeMutation, useNodes } from '../../lib/compute-queries';
import { capitalizeSentence, formatBytes, formatPlural } from '../../lib/format';
import { useRoles } from '../../lib/project-context';
import { useOpenDialog } from '../../lib/use-query-params';
import { ActionMenu } from '../../ui/action-menu';
import { Button } from '../../ui/button';
import { Empty } from '../../ui/empty';
import { Panel } from '../../ui/panel';
import { StatusLabel } from '../../ui/status-label';
import { ActionsCell, Cell, RowHead, Table } from '../../ui/table';
import type { Tone } from '../../ui/tone';
import { WarningText } from '../../ui/warning-text';
import { DrainNodeDialog } from './drain-node-dialog';
import { AddNodeDialog, DeleteNodeDialog, TrustNodeDialog } from './node-dialogs';
import { UnmanagedVmsPanel } from './unmanaged-vms-panel';

const STATES = {
  ready: ['ready', 'ok'],
  'not-ready': ['not ready', 'critical'],
  cordoned: ['cordoned', 'info'],
  maintenance: ['maintenance', 'info'],
} as const satisfies Record<Node['status']['state'], readonly [string, Tone]>;
type NodeAction = 'cordon' | 'uncordon' | 'drain' | 'trust' | 'remove';
type OpenDialog = { readonly action: 'add' } | { readonly action: NodeAction; readonly node: Node };

/**
 * The content of the Nodes page. Lists every node with its state, its capacity and the share that is allocated to VMs.
 */
export const NodesPanel = () => {
  const api = useApi();
  const disabledReason = usePageContext().disabledReasonFor('admission');
  const isAdmin = useRoles().role === 'admin';
  const query = useNodes();
  const [openDialog, setOpenDialog] = useOpenDialog<OpenDialog>({ action: 'add' });
  const cordon = useComputeMutation({
    run: (name: string, idempotency) => api.nodes.cordon.mutate({ name }, idempotency),
  });
  const uncordon = useComputeMutation({
    run: (name: string, idempotency) => api.nodes.uncordon.mutate({ name }, idempotency),
  });
  const handleAction = (node: Node, action: NodeAction): void => {
    if (action === 'cordon') cordon.mutate(node.metadata.name);
    else if (action === 'uncordon') uncordon.mutate(node.metadata.name);
    else setOpenDialog({ action, node });
  };
  const nodes = query.data?.items ?? [];
  const onClose = (): void => setOpenDialog(null);
  const addButton = (
    <Button
      size="small"
      variant="primary"
      icon={Plus}
      disabledReason={disabledReason}
      onClick={() => setOpenDialog({ action: 'add' })}
    >
      Add node
    </Button>
  );
  return (
    <>
      {query.data && !nodes.some(({ status }) => status.qemuVersion !== null) && <NoUsableNodeNotice nodes={nodes} />}
      <ComputeFailure failure={cordon.failure} errorTitle={`Failed to cordon node ${cordon.variables}`} />
      <ComputeFailure failure={uncordon.failure} errorTitle={`Failed to uncordon node ${uncordon.variables}`} />
      <Panel
        title="All nodes"
        note={
          nodes.length > 0 &&
          `${nodes.filter(({ status }) => status.state === 'ready').length} of ${nodes.length} ready`
        }
        actions={addButton}
        flush
      >
        <ListState
          query={query}
          subject="The nodes"
          isEmpty={nodes.length === 0}
          empty={<Empty icon={Server} title="No nodes" />}
        >
          <Table
            label="Nodes"
            head={
              <ColumnHeads
                names={['Name', 'State', 'vCPUs allocated', 'Memory allocated', 'Disk', 'Virtualization', 'Networking']}
                actions
              />
            }
          >
            {nodes.map((node) => (
              <NodeRow key={node.metadata.name} node={node} onAction={(action) => handleAction(node, action)} />
            ))}
          </Table>
        </ListState>
      </Panel>
      {isAdmin && nodes.some(({ status }) => status.unmanagedVms) && <UnmanagedVmsPanel />}
      {openDialog?.action === 'add' && <AddNodeDialog onClose={onClose} />}
      {openDialog?.action === 'drain' && <DrainNodeDialog node={openDialog.node} onClose={onClose} />}
      {openDialog?.action === 'trust' && <TrustNodeDialog node={openDialog.node} onClose={onClose} />}
      {openDialog?.action === 'remove' && <DeleteNodeDialog node={openDialog.node} onClose={onClose} />}
    </>
  );
};

const describeRole = ({ isReplica, isTrusted, quorateVersion }: Node['status']): string =>
  `${isReplica ? 'replica and node' : 'node only'}${isTrusted ? ', trusted' : ''}, ${quorateVersion}`;

const NodeRow = ({ node, onAction }: { readonly node: Node; readonly onAction: (action: NodeAction) => void }) => {
  const { disabledReasonFor } = usePageContext();
  const { name } = node.metadata;
  const { status } = node;
  const { used, cpus, memoryBytes, freeMemoryBytes, freeDiskBytes } = status;
  const [stateLabel, tone] = STATES[status.state];
  const isCordoned = status.isCordoned || status.state === 'cordoned' || status.state === 'maintenance';
  const yaml = useYamlView('Node');
  return (
    <tr>
      <RowHead>
        <span className="font-semibold whitespace-nowrap">{name}</span>
        <span className="block text-xs whitespace-nowrap text-soft">{describeRole(status)}</span>
      </RowHead>
      <Cell>
        <StatusLabel tone={tone}>{stateLabel}</StatusLabel>
        {isCordoned && <span className="block text-xs whitespace-nowrap text-soft">accepts no new VMs</span>}
        {status.isAlive &&
          status.lostPools?.map((pool) => (
            <div key={pool}>
              <StatusLabel tone="critical">lost pool {pool}</StatusLabel>
            </div>
          ))}
        {status.unmanagedVms !== undefined && (
          <div>
            <StatusLabel tone="warning">{formatPlural(status.unmanagedVms, 'unmanaged VM')}</StatusLabel>
          </div>
        )}
        {!status.isAlive && (
          <span className="block text-xs whitespace-nowrap text-soft">
            last seen <RelativeTime at={status.since} />
          </span>
        )}
        <PageLink
          href={`/vms?node=${encodeURIComponent(name)}`}
          className={`block w-fit py-1 text-xs whitespace-nowrap ${LINK_CLASSES}`}
        >
          {formatPlural(used.vms, 'VM')}
        </PageLink>
      </Cell>
      <Cell>
        <Meter label={`vCPUs allocated on ${name}`} used={used.cpus} total={cpus}>
          {used.cpus} of {cpus} <span className="text-xs text-soft">{status.arch}</span>
        </Meter>
      </Cell>
      <Cell>
        <Meter label={`Memory allocated on ${name}`} used={used.memoryBytes} total={memoryBytes}>
          {formatBytes(used.memoryBytes)} of {formatBytes(memoryBytes)}
        </Meter>
        {freeMemoryBytes !== null && (
          <span className="block pt-1 text-xs text-soft">{formatBytes(freeMemoryBytes)} currently free</span>
        )}
      </Cell>
      <Cell>
        <span className="whitespace-nowrap">
          {freeDiskBytes === null ? <span className="text-faint">unknown</span> : `${formatBytes(freeDiskBytes)} free`}
        </span>
      </Cell>
      <Cell>
        <Virtualization {...status} />
      </Cell>
      <Cell>
        <Networking network={status.network} />
      </Cell>
      <ActionsCell>
        <ActionMenu
          name={name}
          actions={[
            isCordoned
              ? {
                  label: 'Uncordon',
                  disabledReason: disabledReasonFor('operator'),
                  onSelect: () => onAction('uncordon'),
                }
              : { label: 'Cordon', disabledReason: disabledReasonFor('operator'), onSelect: () => onAction('cordon') },
            { label: 'Drain…', disabledReason: disabledReasonFor('operator'), onSelect: () => onAction('drain') },
            {
              label: status.isTrusted ? 'Revoke trust…' : 'Trust with backups…',
              disabledReason: status.isReplica ? 'A replica is always trusted.' : disabledReasonFor('admin'),
              onSelect: () => onAction('trust'),
            },
            yaml.getAction(name),
            {
              label: 'Delete…',
              disabledReason: disabledReasonFor('admin'),
              isDanger: true,
              onSelect: () => onAction('remove'),
            },
          ]}
        />
        {yaml.dialog}
      </ActionsCell>
    </tr>
  );
};

/** Shows whether the node runs VMs with KVM or with emulation (TCG), or has no QEMU. */
const Virtualization = ({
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
const Networking = ({ network }: Pick<Node['status'], 'network'>) => {
  if (!network) return <span className="text-faint">unknown</span>;
  const { label, tone, detail } = NETWORK_MODES[network.mode];
  return (
    <div className="max-w-56">
      <StatusLabel tone={network.problems.length > 0 ? 'warning' : tone}>{label}</StatusLabel>
      <span className="block text-xs text-soft">{detail}</span>
      {network.missing.length > 0 && (
        <span className="block text-xs text-soft">Missing: {network.missing.join(', ')}</span>
      )}
      {network.problems.length > 0 && (
        <details className="sm:open:w-56">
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
