import type { PolicyRun, VmBackupPolicy } from '@quorate/core/api/vm-backup-policies';
import {
  describeDestination,
  describePolicyRetention,
  describePolicyRun,
} from '@quorate/core/descriptions/vm-backup-policy';
import { hasPickedVms } from '@quorate/core/resources/membership';
import { useQuery } from '@tanstack/react-query';
import { CalendarClock, Plus } from 'lucide-react';
import { CellLine, MetadataMark } from '../../../components/cell-parts';
import { ComputeFailure, JobNotice, LINK_CLASSES, RowButton } from '../../../components/compute-components';
import { useLabelsEditor } from '../../../components/labels-editor';
import { ListState } from '../../../components/list-state';
import { usePageContext } from '../../../components/page-context';
import { PageLink } from '../../../components/page-link';
import { CreateInProject } from '../../../components/project-components';
import { RelativeTime } from '../../../components/time-text';
import { useYamlView } from '../../../components/yaml-view';
import { useApi, useTRPC } from '../../../lib/api-context';
import { useComputeMutation } from '../../../lib/compute-queries';
import { describeTiming } from '../../../lib/describe-timing';
import { capitalizeSentence } from '../../../lib/format';
import { pageLink } from '../../../lib/page-link';
import { ProjectScope, useProjectOptions } from '../../../lib/project-context';
import { LIVE } from '../../../lib/query-options';
import { toUpdateInput } from '../../../lib/resources';
import { useOpenDialog } from '../../../lib/use-query-params';
import { ActionMenu } from '../../../ui/action-menu';
import { Button } from '../../../ui/button';
import { type Column, DataTable } from '../../../ui/data-table';
import { Empty } from '../../../ui/empty';
import { Panel } from '../../../ui/panel';
import { StatusLabel } from '../../../ui/status-label';
import type { Tone } from '../../../ui/tone';
import { BackupPolicyDialog, DeleteBackupPolicyDialog } from './backup-policy-dialogs';

type OpenDialog =
  | { readonly action: 'edit'; readonly policy: VmBackupPolicy | null }
  | { readonly action: 'delete'; readonly policy: VmBackupPolicy };

const CREATE_DIALOG: OpenDialog = { action: 'edit', policy: null };

const describeVms = (policy: VmBackupPolicy): string =>
  hasPickedVms('backup-policy', policy) ? 'selected' : policy.spec.selector || 'all';

const COLUMNS: readonly Column<VmBackupPolicy>[] = [
  {
    header: 'Name',
    cell: ({ metadata }) => (
      <CellLine>
        {metadata.fullName}
        <MetadataMark metadata={metadata} />
      </CellLine>
    ),
    sortValue: ({ metadata }) => metadata.fullName,
  },
  {
    header: 'VMs',
    truncate: 'narrow',
    cell: (policy) => (
      <PageLink
        href={pageLink('/backups', { tab: 'policies', selector: policy.spec.selector })}
        className={LINK_CLASSES}
      >
        {policy.status.vmCount} ({describeVms(policy)})
      </PageLink>
    ),
    sortValue: ({ status }) => status.vmCount,
    isDescendingFirst: true,
  },
  { header: 'Schedule', truncate: 'normal', cell: ({ spec }) => describeTiming(spec.schedule) },
  {
    header: 'Destination',
    truncate: 'narrow',
    cell: ({ spec }) => capitalizeSentence(describeDestination(spec.destination)),
  },
  {
    header: 'Keeps',
    truncate: 'normal',
    cell: ({ spec }) => capitalizeSentence(describePolicyRetention(spec.retention)),
  },
  {
    header: 'Next run',
    truncate: 'narrow',
    cell: ({ status: { nextRunAt } }) =>
      nextRunAt === null ? (
        <StatusLabel tone="warning">paused</StatusLabel>
      ) : (
        <RelativeTime at={nextRunAt} isDeadline />
      ),
    sortValue: ({ status }) => status.nextRunAt,
  },
  {
    header: 'Last run',
    cell: ({ status }) =>
      status.lastRun === null ? <span className="text-soft">None</span> : <LastRun run={status.lastRun} />,
    sortValue: ({ status }) => status.lastRun?.startedAt,
    isDescendingFirst: true,
  },
];

/** Lists the VM backup policies, with actions to create, edit, pause, run and delete them. */
export const BackupPoliciesPanel = () => {
  const api = useApi();
  const { disabledReasonFor } = usePageContext();
  const yaml = useYamlView('BackupPolicy');
  const labels = useLabelsEditor('vmBackupPolicies', ({ project }) => disabledReasonFor('developer', project));
  const query = useQuery(useTRPC().vmBackupPolicies.list.queryOptions(undefined, { ...useProjectOptions(), ...LIVE }));
  const policies = query.data?.items ?? [];
  const [dialog, setDialog] = useOpenDialog<OpenDialog>(CREATE_DIALOG);
  const run = useComputeMutation({
    run: (name: string, idempotency) => api.vmBackupPolicies.run.mutate({ name }, idempotency),
  });
  const togglePause = useComputeMutation({
    run: (policy: VmBackupPolicy, idempotency) => {
      const spec = { ...policy.spec, isPaused: !policy.spec.isPaused };
      return api.vmBackupPolicies.update.mutate(toUpdateInput(policy, { spec }), idempotency);
    },
  });
  const createButton = (
    <Button
      size="small"
      variant="primary"
      icon={Plus}
      disabledReason={disabledReasonFor('developer')}
      onClick={() => setDialog(CREATE_DIALOG)}
    >
      Create policy…
    </Button>
  );
  const empty = <Empty icon={CalendarClock} title="No VM backup policies yet" />;
  const renderActions = (policy: VmBackupPolicy) => {
    const { fullName: name, project } = policy.metadata;
    const disabledReason = disabledReasonFor('developer', project);
    const actions = [
      { label: 'Run now', onSelect: () => run.mutate(name) },
      { label: policy.spec.isPaused ? 'Resume' : 'Pause', onSelect: () => togglePause.mutate(policy) },
      { label: 'Delete…', isDanger: true, onSelect: () => setDialog({ action: 'delete', policy }) },
    ];
    return (
      <>
        <RowButton
          verb="Edit…"
          name={name}
          disabledReason={disabledReason}
          onClick={() => setDialog({ action: 'edit', policy })}
        />
        <ActionMenu
          name={name}
          actions={[
            labels.getAction(policy.metadata),
            yaml.getAction(name),
            ...actions.map((action) => ({ ...action, disabledReason })),
          ]}
        />
      </>
    );
  };
  return (
    <>
      {run.data && <JobNotice key={run.data.jobId} jobId={run.data.jobId} title={`Starting policy ${run.data.name}`} />}
      <ComputeFailure failure={run.failure} errorTitle="Failed to run the policy" />
      <ComputeFailure failure={togglePause.failure} errorTitle="Failed to change the policy" />
      <Panel title="VM backup policies" actions={createButton} flush>
        <ListState query={query} subject="The VM backup policies" isEmpty={policies.length === 0} empty={empty}>
          <DataTable
            label="Policies"
            rows={policies}
            getRowId={({ metadata }) => metadata.fullName}
            columns={COLUMNS}
            actions={renderActions}
          />
          {policies.map((policy) => (
            <Failures key={policy.metadata.fullName} policy={policy} />
          ))}
        </ListState>
      </Panel>
      {yaml.dialog}
      {labels.dialog}
      {dialog?.action === 'edit' && dialog.policy === null && (
        <CreateInProject onClose={() => setDialog(null)}>
          <BackupPolicyDialog policy={null} onClose={() => setDialog(null)} />
        </CreateInProject>
      )}
      {dialog?.action === 'edit' && dialog.policy !== null && (
        <ProjectScope value={dialog.policy.metadata.project}>
          <BackupPolicyDialog policy={dialog.policy} onClose={() => setDialog(null)} />
        </ProjectScope>
      )}
      {dialog?.action === 'delete' && (
        <DeleteBackupPolicyDialog policy={dialog.policy} onClose={() => setDialog(null)} />
      )}
    </>
  );
};

const getRunTone = ({ succeeded, failed, pending }: PolicyRun): Tone => {
  if (failed > 0) return 'critical';
  if (pending > 0) return 'info';
  return succeeded > 0 ? 'ok' : 'neutral';
};

const LastRun = ({ run }: { readonly run: PolicyRun }) => (
  <CellLine>
    <StatusLabel tone={getRunTone(run)}>{describePolicyRun(run)}</StatusLabel>
    <RelativeTime at={run.startedAt} />
  </CellLine>
);

const Failures = ({ policy: { metadata, status } }: { readonly policy: VmBackupPolicy }) =>
  status.lastRun?.failures[0] && (
    <details className="border-t border-line px-4 py-1">
      <summary className="w-fit rounded-sm py-1 text-critical select-none">Failures of {metadata.fullName}</summary>
      {status.lastRun.failures.map(({ vm, jobId, message }) => (
        <p key={jobId} className="pb-1 wrap-anywhere">
          <PageLink href={pageLink('/jobs', { id: jobId })} className={LINK_CLASSES}>
            {vm}
          </PageLink>
          : {message}
        </p>
      ))}
    </details>
  );
