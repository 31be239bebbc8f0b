// Shows what happens if one host fails. The overview lists the effects for each host, and a host's page lists its VMs.

import type { HostFailure, StrandedVm } from '@quorate/core/api/safety';
import { toQuorumMember } from '@quorate/core/cluster/quorum';
import { DOWN_REASONS, listFailureEffects, listSoleData } from '@quorate/core/safety/describe-safety';
import { useSafety } from '../lib/compute-queries';
import { capitalize, formatCount } from '../lib/format';
import { pageLink } from '../lib/page-link';
import { useProject } from '../lib/project-context';
import { Panel } from '../ui/panel';
import { Skeleton } from '../ui/skeleton';
import { StatusLabel } from '../ui/status-label';
import { LINK_CLASSES, VmLink, vmPagePath } from './compute-components';
import { ConfirmOffButton } from './confirm-off-dialog';
import { ReadFailure } from './failure-notice';
import { hostPagePath } from './host-link';
import { usePageContext } from './page-context';
import { PageLink } from './page-link';

type Fix = { readonly label: string; readonly href: string };

const ADD_REPLICA: Fix = { label: 'Add host', href: pageLink('/add-host') };

/** Returns the fix for a failure that would lose the quorum: the page of a voter that is down, or a new replica. */
export const useQuorumFix = (): Fix & { readonly downHost?: string } => {
  const members = usePageContext().status.members.map(toQuorumMember);
  const name = members.find((member) => member.role === 'voter' && !member.up && member.name !== '')?.name;
  return name === undefined ? ADD_REPLICA : { label: `View ${name}`, href: hostPagePath(name), downHost: name };
};

/** Returns the link to the page on which the user can make the VM survive the failure of its host. */
export const getFailoverFix = ({ name, reason }: StrandedVm, hasSharedPool: boolean): Fix => {
  if (reason === 'no-quorum') return ADD_REPLICA;
  if (reason === 'no-storage') return { label: 'View storage', href: pageLink('/storage') };
  if (reason === 'ha-suspended') return { label: 'View the suspension', href: pageLink('/hosts') };
  if (reason === 'needs-confirmation') return { label: 'Move to Ceph or NFS', href: vmPagePath(name) };
  if (reason === 'no-target') return { label: 'Review placement', href: vmPagePath(name, 'placement') };
  if (reason === 'not-needed') return { label: 'Show VM', href: vmPagePath(name) };
  if (reason === 'ha-disabled') return { label: 'Enable HA', href: vmPagePath(name) };
  return hasSharedPool
    ? { label: 'Migrate to a shared pool', href: vmPagePath(name) }
    : { label: 'Create a shared pool', href: pageLink('/storage', { new: true }) };
};

/** The effects on the quorum and on the VMs as status labels, with a link to the fix if quorum would be lost. */
export const FailureEffects = ({ host }: { readonly host: HostFailure }) => {
  const fix = useQuorumFix();
  return (
    <div className="flex flex-wrap items-center gap-x-4 gap-y-1">
      {listFailureEffects(host).map(({ level, text }) => (
        <StatusLabel key={text} tone={level}>
          {text}
        </StatusLabel>
      ))}
      {host.quorum === 'lost' && !host.isDown && (
        <PageLink href={fix.href} className={LINK_CLASSES}>
          {fix.label}
        </PageLink>
      )}
    </div>
  );
};

/** Names the disks and the backups that exist only on this host. */
export const SoleData = ({ host }: { readonly host: HostFailure }) => {
  const data = listSoleData(host);
  return (
    data.length > 0 && (
      <p className="text-xs leading-6 wrap-anywhere text-soft">Only on this host: {data.join(', and ')}.</p>
    )
  );
};

/** Shows what happens to the quorum and to each running VM of the current project if the named host fails. */
export const HostFailurePanel = ({ name }: { readonly name: string }) => {
  const { hasQuorum } = usePageContext().status.quorum;
  const project = useProject();
  const { query, report } = useSafety(name);
  const host = report?.hosts[0];
  return (
    <Panel
      title={host?.isDown ? 'While this host does not respond' : 'If this host fails'}
      note={project && `VMs of project ${project}`}
      flush
    >
      <div className="px-4 py-3">
        {!hasQuorum && <p className="text-soft">The effect is unknown, because this host has no quorum.</p>}
        {hasQuorum && query.isPending && <Skeleton className="h-5" />}
        {hasQuorum && <ReadFailure error={query.error} subject="The effect of a failure" />}
        {report !== null && host === undefined && <p className="text-soft">This host is not in the cluster.</p>}
        {host && <FailureEffects host={host} />}
        {host && <SoleData host={host} />}
      </div>
      {host && host.downCount + host.restartCount > 0 && (
        <AffectedVms host={host} hasSharedPool={report?.setup?.hasSharedPool === true} />
      )}
    </Panel>
  );
};

const ROW_CLASSES = 'flex flex-wrap items-center gap-x-3 gap-y-0.5 px-4 py-2';

const AffectedVms = ({ host, hasSharedPool }: { readonly host: HostFailure; readonly hasSharedPool: boolean }) => {
  const quorumFix = useQuorumFix();
  const unlisted = host.downCount + host.restartCount - host.staysDown.length - host.restarts.length;
  return (
    <ul aria-label="Affected VMs" className="max-h-80 divide-y divide-line overflow-y-auto border-t border-line">
      {host.staysDown.map((vm) => {
        const fix = vm.reason === 'no-quorum' ? quorumFix : getFailoverFix(vm, hasSharedPool);
        return (
          <li key={vm.name} aria-label={vm.name} className={ROW_CLASSES}>
            <VmLink name={vm.name} />
            <StatusLabel tone={host.isDown ? 'warning' : 'neutral'}>Stays down</StatusLabel>
            <span className="min-w-0 grow wrap-anywhere text-soft">
              {capitalize(vm.detail ?? DOWN_REASONS[vm.reason])}
            </span>
            {host.isDown && vm.reason === 'needs-confirmation' ? (
              <ConfirmOffButton name={host.name} />
            ) : (
              <PageLink href={fix.href} className={LINK_CLASSES}>
                {fix.label}
              </PageLink>
            )}
          </li>
        );
      })}
      {host.restarts.map(({ name, on }) => (
        <li key={name} aria-label={name} className={ROW_CLASSES}>
          <VmLink name={name} />
          <StatusLabel tone={host.isDown ? 'warning' : 'ok'}>Restarts on {on ?? 'another host'}</StatusLabel>
        </li>
      ))}
      {unlisted > 0 && <li className={`${ROW_CLASSES} text-soft`}>{formatCount(unlisted)} more are not listed.</li>}
    </ul>
  );
};
