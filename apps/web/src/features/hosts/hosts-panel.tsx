'use client';

import type { Node } from '@quorate/core/api/nodes';
import { Plus, Server } from 'lucide-react';
import { Code, ComputeFailure, ENABLE_NODE, Heads, LINK, Meter } from '../../components/compute-parts';
import { useFrame } from '../../components/frame';
import { HostsLack } from '../../components/hosts-lack';
import { ListState } from '../../components/list-state';
import { PageLink } from '../../components/page-link';
import { RelativeTime } from '../../components/time-text';
import { useApi } from '../../lib/api-context';
import { useComputeChange, useNodes } from '../../lib/compute-queries';
import { formatBytes, formatPlural } from '../../lib/format';
import { useDoing } from '../../lib/use-address-query';
import { ActionMenu } from '../../ui/action-menu';
import { Button } from '../../ui/button';
import { Empty } from '../../ui/empty';
import { Panel } from '../../ui/panel';
import { ActionsCell, Cell, RowHead, Table } from '../../ui/table';
import type { Tone } from '../../ui/tone';
import { ToneMark } from '../../ui/tone-mark';
import { AddHostDialog, DrainHostDialog, RemoveHostDialog } from './host-dialogs';

const STATES = {
  ready: ['ready', 'ok'],
  'not-ready': ['not ready', 'critical'],
  cordoned: ['cordoned', 'info'],
  maintenance: ['maintenance', 'info'],
} as const satisfies Record<Node['state'], readonly [string, Tone]>;
type Deed = 'cordon' | 'uncordon' | 'drain' | 'remove';
type Doing = { readonly deed: 'add' } | { readonly deed: Deed; readonly node: Node };

/** Every host: whether it answers, what it has, and how much of that is given to machines. */
export const HostsPanel = () => {
  const api = useApi();
  const refusal = useFrame().refusalFor('admission');
  const query = useNodes();
  const [doing, setDoing] = useDoing<Doing>({ deed: 'add' });
  const cordon = useComputeChange({ run: (name: string, once) => api.nodes.cordon.mutate({ name }, once) });
  const uncordon = useComputeChange({ run: (name: string, once) => api.nodes.uncordon.mutate({ name }, once) });
  const act = (node: Node, deed: Deed): void => {
    if (deed === 'cordon') cordon.mutate(node.name);
    else if (deed === 'uncordon') uncordon.mutate(node.name);
    else setDoing({ deed, node });
  };
  const nodes = query.data?.nodes ?? [];
  const onClose = (): void => setDoing(null);
  const add = (
    <Button size="small" look="primary" icon={Plus} disabledReason={refusal} onClick={() => setDoing({ deed: 'add' })}>
      Add node
    </Button>
  );
  return (
    <>
      {query.data && !nodes.some(({ qemuVersion }) => qemuVersion !== null) && <HostsLack nodes={nodes} />}
      <ComputeFailure failure={cordon.failure} what={`Failed to cordon node ${cordon.variables}`} />
      <ComputeFailure failure={uncordon.failure} what={`Failed to uncordon node ${uncordon.variables}`} />
      <Panel
        title="All nodes"
        note={nodes.length > 0 && `${nodes.filter(({ state }) => state === 'ready').length} of ${nodes.length} ready`}
        actions={add}
        flush
      >
        <ListState
          query={query}
          what="The nodes"
          isEmpty={nodes.length === 0}
          empty={<Empty icon={Server} title="No nodes" />}
        >
          <Table
            label="Nodes"
            head={
              <Heads
                names={['Name', 'State', 'vCPUs allocated', 'Memory allocated', 'Disk', 'Virtualization']}
                actions
              />
            }
          >
            {nodes.map((node) => (
              <HostRow key={node.name} node={node} onDeed={(deed) => act(node, deed)} />
            ))}
          </Table>
        </ListState>
      </Panel>
      {doing?.deed === 'add' && <AddHostDialog onClose={onClose} />}
      {doing?.deed === 'drain' && <DrainHostDialog node={doing.node} onClose={onClose} />}
      {doing?.deed === 'remove' && <RemoveHostDialog node={doing.node} onClose={onClose} />}
    </>
  );
};

const HostRow = ({ node, onDeed }: { readonly node: Node; readonly onDeed: (deed: Deed) => void }) => {
  const { refusalFor } = useFrame();
  const { name, used, cpus, memoryBytes, freeMemoryBytes, freeDiskBytes } = node;
  const [word, tone] = STATES[node.state];
  const isCordoned = node.isCordoned || node.state === 'cordoned' || node.state === 'maintenance';
  return (
    <tr>
      <RowHead>
        <span className="font-semibold whitespace-nowrap">{name}</span>
        <span className="block text-xs whitespace-nowrap text-soft">
          {node.isReplica ? 'replica and node' : 'node only'}, {node.quorateVersion}
        </span>
      </RowHead>
      <Cell>
        <ToneMark tone={tone}>{word}</ToneMark>
        {isCordoned && <span className="block text-xs whitespace-nowrap text-soft">accepts no new VMs</span>}
        {!node.isAlive && (
          <span className="block text-xs whitespace-nowrap text-soft">
            last seen <RelativeTime at={node.since} />
          </span>
        )}
        <PageLink
          href={`/vms?node=${encodeURIComponent(name)}`}
          className={`block w-fit py-1 text-xs whitespace-nowrap ${LINK}`}
        >
          {formatPlural(used.vms, 'VM')}
        </PageLink>
      </Cell>
      <Cell>
        <Meter label={`vCPUs allocated on ${name}`} used={used.cpus} all={cpus}>
          {used.cpus} of {cpus} <span className="text-xs text-soft">{node.arch}</span>
        </Meter>
      </Cell>
      <Cell>
        <Meter label={`Memory allocated on ${name}`} used={used.memoryBytes} all={memoryBytes}>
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
        <Engine {...node} />
      </Cell>
      <ActionsCell>
        <ActionMenu
          name={name}
          actions={[
            isCordoned
              ? { label: 'Uncordon', disabledReason: refusalFor('operator'), onSelect: () => onDeed('uncordon') }
              : { label: 'Cordon', disabledReason: refusalFor('operator'), onSelect: () => onDeed('cordon') },
            { label: 'Drain…', disabledReason: refusalFor('operator'), onSelect: () => onDeed('drain') },
            { label: 'Delete…', disabledReason: refusalFor('admin'), isDanger: true, onSelect: () => onDeed('remove') },
          ]}
        />
      </ActionsCell>
    </tr>
  );
};

const Engine = ({ accel, qemuVersion }: Pick<Node, 'accel' | 'qemuVersion'>) => (
  <>
    <ToneMark tone={accel === 'kvm' ? 'ok' : accel === 'tcg' ? 'info' : 'warning'}>
      {accel === 'kvm' ? 'KVM' : accel === 'tcg' ? 'emulation' : 'QEMU not installed'}
    </ToneMark>
    <span className="block min-w-32 text-xs text-soft">
      {qemuVersion === null ? (
        <Code>{ENABLE_NODE}</Code>
      ) : (
        `QEMU ${qemuVersion}${accel === 'tcg' ? ', slow without KVM' : ''}`
      )}
    </span>
  </>
);
