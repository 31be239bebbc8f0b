'use client';

import type { Vm } from '@quorate/core/api/vms';
/** The Hardware, Snapshots and Events tabs on the page of a VM. */
import { listNicAddresses } from '@quorate/core/compute/guest-addresses';
import type { VmSnapshot } from '@quorate/core/compute/vm';
import { useInfiniteQuery } from '@tanstack/react-query';
import { Camera, History, Network, Trash2, Undo2 } from 'lucide-react';
import { useState } from 'react';
import { ColumnHeads, LINK_CLASSES } from '../../components/compute-components';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { EVENT_STYLES } from '../../components/event-styles';
import { ListState } from '../../components/list-state';
import { networkPath } from '../../components/network-display';
import { usePageContext } from '../../components/page-context';
import { PageLink } from '../../components/page-link';
import { TextWithTimes } from '../../components/text-with-times';
import { RelativeTime, TimeText } from '../../components/time-text';
import { useApi, useTRPC } from '../../lib/api-context';
import { POLL_MS, useComputeMutation } from '../../lib/compute-queries';
import { PAGINATED } from '../../lib/query-options';
import { ActionMenu } from '../../ui/action-menu';
import { Button } from '../../ui/button';
import { Empty } from '../../ui/empty';
import { Panel } from '../../ui/panel';
import { ActionsCell, Cell, RowHead, Table } from '../../ui/table';
import { getBlockedReason } from './describe-vm';
import { SnapshotDialog } from './vm-dialogs';
import { CdDrivesPanel, DisksPanel } from './vm-disks-panel';

/** The Hardware tab, which lists the VM's disks, CD drives and NICs. */
export const HardwarePanels = ({ vm }: { readonly vm: Vm }) => (
  <>
    <DisksPanel vm={vm} />
    <CdDrivesPanel vm={vm} />
    <NicsPanel nics={vm.status.nics} node={vm.status.node} />
  </>
);

const NicsPanel = ({ nics, node }: Pick<Vm['status'], 'nics' | 'node'>) => (
  <Panel title="Network interfaces" note="Edit the VM to change its NICs or port forwarding." flush={nics.length > 0}>
    {nics.length === 0 ? (
      <Empty icon={Network} title="The VM has no NICs" />
    ) : (
      <Table label="NICs" head={<ColumnHeads names={['Network', 'IP address', 'MAC', 'Model', 'Port forwarding']} />}>
        {nics.map(({ network, mac, forwards, ...nic }) => (
          <tr key={mac}>
            <RowHead>
              <PageLink href={networkPath(network)} className={LINK_CLASSES}>
                {network}
              </PageLink>
              {nic.vlan !== undefined && (
                <span className="block text-xs whitespace-nowrap text-soft">VLAN {nic.vlan}</span>
              )}
              {nic.securityGroups && <span className="block text-xs text-soft">security groups enabled</span>}
              {nic.antiSpoofing && <span className="block text-xs text-soft">anti-spoofing enabled</span>}
            </RowHead>
            <Cell>
              {listNicAddresses(nic).length === 0 && <span className="text-soft">assigned by external DHCP</span>}
              {listNicAddresses(nic).map((address) => (
                <span key={address} className="block font-mono text-xs leading-5">
                  {address}
                </span>
              ))}
            </Cell>
            <Cell>
              <span className="font-mono text-xs">{mac}</span>
            </Cell>
            <Cell>
              {nic.model}
              {nic.rateLimitMbps !== undefined && (
                <span className="block text-xs text-soft">limited to {nic.rateLimitMbps} Mbit/s</span>
              )}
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

type SnapshotAction = { readonly action: 'revert' | 'deleteSnapshot'; readonly snapshot: VmSnapshot };

/** The Snapshots tab, which lists the VM's snapshots, newest first, and can create, revert to and delete them. */
export const SnapshotsPanel = ({ vm }: { readonly vm: Vm }) => {
  const disabledReason = usePageContext().disabledReasonFor('developer') ?? getBlockedReason(vm, 'snapshot');
  const [openDialog, setOpenDialog] = useState<SnapshotAction | 'create' | null>(null);
  const onClose = (): void => setOpenDialog(null);
  const createButton = (
    <Button
      size="small"
      variant="primary"
      icon={Camera}
      disabledReason={disabledReason}
      onClick={() => setOpenDialog('create')}
    >
      Create snapshot
    </Button>
  );
  return (
    <Panel
      title="Snapshots"
      note="Snapshots are stored with the VM's disks. To protect against disk loss, use backups."
      actions={createButton}
      flush={vm.status.snapshots.length > 0}
    >
      {vm.status.snapshots.length === 0 ? (
        <Empty icon={Camera} title="No snapshots">
          <p>Create a snapshot before making a change that you may want to roll back.</p>
        </Empty>
      ) : (
        <Table label="Snapshots" head={<ColumnHeads names={['Name', 'Created', 'Contents']} actions />}>
          {vm.status.snapshots.toReversed().map((snapshot) => (
            <tr key={snapshot.name}>
              <RowHead>
                <span className="font-medium">{snapshot.name}</span>
              </RowHead>
              <Cell>
                <RelativeTime at={snapshot.createdAt} />
              </Cell>
              <Cell>
                {snapshot.hasMemory ? 'disks and memory' : 'disks'}
                {snapshot.wasFrozen === false && ' (crash-consistent)'}
              </Cell>
              <ActionsCell>
                <ActionMenu
                  name={snapshot.name}
                  actions={[
                    {
                      label: 'Revert…',
                      disabledReason,
                      onSelect: () => setOpenDialog({ action: 'revert', snapshot }),
                    },
                    {
                      label: 'Delete…',
                      disabledReason,
                      isDanger: true,
                      onSelect: () => setOpenDialog({ action: 'deleteSnapshot', snapshot }),
                    },
                  ]}
                />
              </ActionsCell>
            </tr>
          ))}
        </Table>
      )}
      {openDialog === 'create' ? (
        <SnapshotDialog vm={vm} onClose={onClose} />
      ) : (
        openDialog && <SnapshotActionDialog vm={vm} {...openDialog} onClose={onClose} />
      )}
    </Panel>
  );
};

const SnapshotActionDialog = ({
  vm,
  action,
  snapshot,
  onClose,
}: SnapshotAction & { readonly vm: Vm; readonly onClose: () => void }) => {
  const api = useApi();
  const name = vm.metadata.fullName;
  const [expectedId] = useState(vm.metadata.id);
  const mutation = useComputeMutation({
    run: (_input: undefined, idempotency) =>
      api.vms[action].mutate({ name, snapshot: snapshot.name, expectedId }, idempotency),
    onSuccess: onClose,
  });
  const isRevert = action === 'revert';
  return (
    <ConfirmDialog
      title={isRevert ? `Revert ${name} to snapshot ${snapshot.name}?` : `Delete snapshot ${snapshot.name}?`}
      name={isRevert ? name : snapshot.name}
      verb={isRevert ? 'Revert' : 'Delete snapshot'}
      icon={isRevert ? Undo2 : Trash2}
      disabledReason={usePageContext().disabledReasonFor('developer')}
      busy={mutation.isPending}
      failure={mutation.failure}
      errorTitle={isRevert ? 'Failed to revert the VM' : 'Failed to delete the snapshot'}
      onConfirm={() => mutation.mutate(undefined)}
      onClose={onClose}
    >
      <p>
        {isRevert
          ? `All changes made since this snapshot are lost, unless another snapshot contains them. After the revert, the VM ${snapshot.hasMemory ? 'resumes from the saved memory state' : 'is stopped'}. Disks that were added since the snapshot become unused and keep their data.`
          : "The VM's current state does not change, but you can no longer revert to this snapshot."}
      </p>
    </ConfirmDialog>
  );
};

/** The Events tab, which lists the VM's events under all of its names, newest first. */
export const VmEventsPanel = ({ vmId }: { readonly vmId: string }) => {
  const trpc = useTRPC();
  const query = useInfiniteQuery(
    trpc.events.list.infiniteQueryOptions(
      { subjectId: vmId, type: 'vm' },
      { ...PAGINATED, refetchInterval: 2 * POLL_MS },
    ),
  );
  const events = query.data?.pages.flatMap((page) => page.events) ?? [];
  const jobsLink = (
    <PageLink href={`/jobs?queue=vms&search=${vmId}`} className={`text-xs ${LINK_CLASSES}`}>
      View jobs for this VM
    </PageLink>
  );
  return (
    <Panel title="Events" note="newest first" actions={jobsLink} flush>
      <ListState
        query={query}
        subject="The events"
        isEmpty={events.length === 0}
        loadMoreLabel="Show older events"
        empty={<Empty icon={History} title="No recent events for this VM" />}
      >
        <ul className="divide-y divide-line">
          {events.map(({ id, at, type, subject, detail }) => (
            <li key={id} className="flex flex-wrap items-baseline gap-x-3 px-4 py-2">
              <span className="text-faint">
                <TimeText at={at} />
              </span>
              <span>
                {EVENT_STYLES[type].before} {subject} {EVENT_STYLES[type].after}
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
