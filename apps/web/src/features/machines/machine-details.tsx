'use client';

/** The tabs of a machine that are lists. */
import type { Vm } from '@quorate/core/api/vms';
import type { VmSnapshot } from '@quorate/core/compute/vm';
import { useInfiniteQuery } from '@tanstack/react-query';
import { Camera, History, Network, Trash2, Undo2 } from 'lucide-react';
import { useState } from 'react';
import { Heads, LINK, RowButton } from '../../components/compute-parts';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { eventLooks } from '../../components/event-looks';
import { useFrame } from '../../components/frame';
import { ListState } from '../../components/list-state';
import { PageLink } from '../../components/page-link';
import { TextWithTimes } from '../../components/text-with-times';
import { RelativeTime, TimeText } from '../../components/time-text';
import { useApi, useTRPC } from '../../lib/api-context';
import { POLL_MS, useComputeChange } from '../../lib/compute-queries';
import { formatBytes } from '../../lib/format';
import { PAGINATED } from '../../lib/query-options';
import { ActionMenu } from '../../ui/action-menu';
import { Button } from '../../ui/button';
import { Empty } from '../../ui/empty';
import { Panel } from '../../ui/panel';
import { ActionsCell, Cell, RowHead, Table } from '../../ui/table';
import { obstacleOf } from './describe-machine';
import { GrowDialog, SnapshotDialog } from './machine-dialogs';

export const DetailsPanels = ({ vm }: { readonly vm: Vm }) => {
  const refusal = useFrame().refusalFor('operator') ?? obstacleOf(vm, 'grow');
  const [growing, setGrowing] = useState<number | null>(null);
  return (
    <>
      <Panel title="Disks" note={vm.iso && `CD-ROM: ${vm.iso}`} flush>
        <Table label="Disks" head={<Heads names={['Disk', 'Size', 'Pool', 'Image', 'Volume']} actions />}>
          {vm.disks.map(({ volume, sizeBytes, pool, image }, at) => (
            <tr key={volume}>
              <RowHead>{at}</RowHead>
              <Cell>
                <span className="whitespace-nowrap">{formatBytes(sizeBytes)}</span>
              </Cell>
              <Cell>
                <PageLink href={`/storage?pool=${pool}`} className={LINK}>
                  {pool}
                </PageLink>
              </Cell>
              <Cell>{image ?? <span className="text-faint">none</span>}</Cell>
              <Cell>
                <span className="font-mono text-xs whitespace-nowrap">{volume}</span>
              </Cell>
              <ActionsCell>
                <RowButton verb="Resize…" name={`disk ${at}`} refusal={refusal} onClick={() => setGrowing(at)} />
              </ActionsCell>
            </tr>
          ))}
        </Table>
      </Panel>
      <NicsPanel vm={vm} />
      {growing !== null && <GrowDialog vm={vm} disk={growing} onClose={() => setGrowing(null)} />}
    </>
  );
};

const NicsPanel = ({ vm: { nics, node } }: { readonly vm: Vm }) => (
  <Panel title="Network interfaces" note="Edit the VM to change its NICs or port forwarding." flush={nics.length > 0}>
    {nics.length === 0 ? (
      <Empty icon={Network} title="The VM has no NICs" />
    ) : (
      <Table label="NICs" head={<Heads names={['Network', 'IP address', 'MAC', 'Port forwarding']} />}>
        {nics.map(({ network, address, mac, forwards }) => (
          <tr key={mac}>
            <RowHead>
              <PageLink href="/networks" className={LINK}>
                {network}
              </PageLink>
            </RowHead>
            <Cell>
              {address ? (
                <span className="font-mono text-xs">{address}</span>
              ) : (
                <span className="text-soft">assigned by external DHCP</span>
              )}
            </Cell>
            <Cell>
              <span className="font-mono text-xs">{mac}</span>
            </Cell>
            <Cell>
              {forwards.length === 0 && <span className="text-faint">none</span>}
              {forwards.map(({ protocol, hostPort, guestPort }) => (
                <span key={protocol + hostPort} className="block whitespace-nowrap">
                  {node}:{hostPort} → port {guestPort} ({protocol.toUpperCase()})
                </span>
              ))}
            </Cell>
          </tr>
        ))}
      </Table>
    )}
  </Panel>
);

type SnapshotDeed = { readonly deed: 'revert' | 'deleteSnapshot'; readonly snapshot: VmSnapshot };

export const SnapshotsPanel = ({ vm }: { readonly vm: Vm }) => {
  const refusal = useFrame().refusalFor('operator') ?? obstacleOf(vm, 'snapshot');
  const [doing, setDoing] = useState<SnapshotDeed | 'take' | null>(null);
  const onClose = (): void => setDoing(null);
  const take = (
    <Button size="small" look="primary" icon={Camera} disabledReason={refusal} onClick={() => setDoing('take')}>
      Create snapshot
    </Button>
  );
  return (
    <Panel
      title="Snapshots"
      note="Snapshots are stored in the VM's disks. To protect against disk loss, use backups."
      actions={take}
      flush={vm.snapshots.length > 0}
    >
      {vm.snapshots.length === 0 ? (
        <Empty icon={Camera} title="No snapshots">
          <p>Create a snapshot before making a change that you may want to roll back.</p>
        </Empty>
      ) : (
        <Table label="Snapshots" head={<Heads names={['Name', 'Created', 'Contents']} actions />}>
          {vm.snapshots.toReversed().map((snapshot) => (
            <tr key={snapshot.name}>
              <RowHead>
                <span className="font-medium">{snapshot.name}</span>
              </RowHead>
              <Cell>
                <RelativeTime at={snapshot.createdAt} />
              </Cell>
              <Cell>{snapshot.hasMemory ? 'disks and memory' : 'disks'}</Cell>
              <ActionsCell>
                <ActionMenu
                  name={snapshot.name}
                  actions={[
                    {
                      label: 'Revert…',
                      disabledReason: refusal,
                      onSelect: () => setDoing({ deed: 'revert', snapshot }),
                    },
                    {
                      label: 'Delete…',
                      disabledReason: refusal,
                      isDanger: true,
                      onSelect: () => setDoing({ deed: 'deleteSnapshot', snapshot }),
                    },
                  ]}
                />
              </ActionsCell>
            </tr>
          ))}
        </Table>
      )}
      {doing === 'take' ? (
        <SnapshotDialog vm={vm} onClose={onClose} />
      ) : (
        doing && <SnapshotDeedDialog name={vm.name} {...doing} onClose={onClose} />
      )}
    </Panel>
  );
};

const SnapshotDeedDialog = ({
  name,
  deed,
  snapshot,
  onClose,
}: SnapshotDeed & { readonly name: string; readonly onClose: () => void }) => {
  const api = useApi();
  const change = useComputeChange({
    run: (_input: undefined, once) => api.vms[deed].mutate({ name, snapshot: snapshot.name }, once),
    onSuccess: onClose,
  });
  const isBack = deed === 'revert';
  return (
    <ConfirmDialog
      title={isBack ? `Revert ${name} to snapshot ${snapshot.name}?` : `Delete snapshot ${snapshot.name}?`}
      name={isBack ? name : snapshot.name}
      verb={isBack ? 'Revert' : 'Delete snapshot'}
      icon={isBack ? Undo2 : Trash2}
      refusal={useFrame().refusalFor('operator')}
      busy={change.isPending}
      failure={change.failure}
      what={isBack ? 'Failed to revert the VM' : 'Failed to delete the snapshot'}
      onConfirm={() => change.mutate(undefined)}
      onClose={onClose}
    >
      <p>
        {isBack
          ? `All changes made since this snapshot are lost, unless another snapshot contains them. After the revert, the VM ${snapshot.hasMemory ? 'resumes from the saved memory state' : 'is stopped'}.`
          : "The VM's current state does not change, but you can no longer revert to this snapshot."}
      </p>
    </ConfirmDialog>
  );
};

export const MachineEvents = ({ name }: { readonly name: string }) => {
  const trpc = useTRPC();
  const query = useInfiniteQuery(
    trpc.events.list.infiniteQueryOptions(
      { subject: name, type: 'vm' },
      { ...PAGINATED, refetchInterval: 2 * POLL_MS },
    ),
  );
  const events = query.data?.pages.flatMap((page) => page.events) ?? [];
  const jobs = (
    <PageLink href={`/jobs?queue=machines&search=${name}`} className={`text-xs ${LINK}`}>
      View jobs for this VM
    </PageLink>
  );
  return (
    <Panel title="Events" note="newest first" actions={jobs} flush>
      <ListState
        query={query}
        what="The events"
        isEmpty={events.length === 0}
        more="Show older events"
        empty={<Empty icon={History} title="No recent events for this VM" />}
      >
        <ul className="divide-y divide-line">
          {events.map(({ id, at, type, subject, detail }) => (
            <li key={id} className="flex flex-wrap items-baseline gap-x-3 px-4 py-2">
              <span className="text-faint">
                <TimeText at={at} />
              </span>
              <span>
                {eventLooks[type].before} {subject} {eventLooks[type].after}
              </span>
              <span className="text-xs wrap-anywhere text-soft">
                <TextWithTimes text={detail} />
              </span>
            </li>
          ))}
        </ul>
      </ListState>
    </Panel>
  );
};
