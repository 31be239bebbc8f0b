import {
  SITE_RESTORE_CONFIRMATION,
  type SiteItem,
  SiteRestoreResultSchema,
  type SiteStatus,
} from '@quorate/core/api/site';
import { describeDisarmedHostRisk } from '@quorate/core/cluster-restore/recovery/generation';
import { pluralize } from '@quorate/core/text/format';
import { useQuery } from '@tanstack/react-query';
import { ArchiveRestore, CloudUpload } from 'lucide-react';
import { useState } from 'react';
import { CellLine, CellWarning } from '../../../components/cell-parts';
import { ComputeFailure, JobNotice, LINK_CLASSES } from '../../../components/compute-components';
import { ConfirmDialog } from '../../../components/confirm-dialog';
import { Help } from '../../../components/help';
import { ListState } from '../../../components/list-state';
import { usePageContext } from '../../../components/page-context';
import { PageLink } from '../../../components/page-link';
import { RelativeTime } from '../../../components/time-text';
import { useApi, useTRPC } from '../../../lib/api-context';
import { useComputeMutation, usePools } from '../../../lib/compute-queries';
import { capitalizeSentence } from '../../../lib/format';
import { pageLink } from '../../../lib/page-link';
import { LIVE } from '../../../lib/query-options';
import { toNameOption } from '../../../lib/resources';
import { Button } from '../../../ui/button';
import { Checkbox } from '../../../ui/checkbox';
import { type Column, DataTable } from '../../../ui/data-table';
import { Empty } from '../../../ui/empty';
import { Notice } from '../../../ui/notice';
import { Panel } from '../../../ui/panel';
import { SelectField } from '../../../ui/select-field';
import { StatusLabel } from '../../../ui/status-label';

const KIND_LABELS = { file: 'File', image: 'Image', vm: 'VM' } as const;
const STATE_TONES = { available: 'ok', missing: 'critical', deleted: 'neutral' } as const;
const ROWS_PER_PAGE = 100;

const HELP = (
  <Help
    topic="site recovery"
    text="Only the backups in the object store survive the loss of all hosts."
    to="guides/disaster-recovery"
  />
);

const COLUMNS: readonly Column<SiteItem>[] = [
  { header: 'Name', truncate: 'wide', cell: ({ name }) => name, sortValue: ({ name }) => name },
  { header: 'Type', cell: ({ kind }) => KIND_LABELS[kind], sortValue: ({ kind }) => kind },
  {
    header: 'State',
    cell: ({ state }) => <StatusLabel tone={STATE_TONES[state]}>{state}</StatusLabel>,
    sortValue: ({ state }) => state,
  },
  {
    header: 'Off-site backup',
    cell: ({ backedUpAt, warning }) => (
      <CellLine>
        {backedUpAt === null ? <StatusLabel tone="warning">none</StatusLabel> : <RelativeTime at={backedUpAt} />}
        <CellWarning text={warning} />
      </CellLine>
    ),
    sortValue: ({ backedUpAt }) => backedUpAt ?? '',
  },
];

/** Shows which files, images and VMs would survive the loss of all hosts, with actions to upload and restore them. */
export const SiteRecoveryPanel = () => {
  const api = useApi();
  const { currentUser, disabledReasonFor } = usePageContext();
  const canRead = currentUser.role !== 'viewer';
  const trpc = useTRPC();
  const backups = useQuery(trpc.backups.status.queryOptions(undefined, LIVE));
  const lacksObjectStore = backups.data?.status.replicas.every(({ offSite }) => offSite === undefined) ?? false;
  // Each request lists the bucket, so the status is not live.
  const enabled = canRead && !backups.isPending && !lacksObjectStore;
  const query = useQuery(trpc.site.status.queryOptions(undefined, { enabled }));
  const [rowCount, setRowCount] = useState(ROWS_PER_PAGE);
  // The dialog keeps the status that it was opened with, so that it never deletes a node that the user has not seen.
  const [dialogStatus, setDialogStatus] = useState<SiteStatus | undefined>();
  const [restoreJobId, setRestoreJobId] = useState<string | null>(null);
  const upload = useComputeMutation({
    run: (_input: undefined, idempotency) => api.site.upload.mutate(undefined, idempotency),
  });
  if (!canRead || lacksObjectStore)
    return (
      <Panel title="Site recovery" note={HELP}>
        <Empty
          icon={CloudUpload}
          title={canRead ? 'Site recovery requires an object store' : 'Requires the operator role'}
        >
          {canRead && (
            <PageLink href={pageLink('/backups', { tab: 'destinations', policy: 'edit' })} className={LINK_CLASSES}>
              Configure an object store
            </PageLink>
          )}
        </Empty>
      </Panel>
    );
  const items = (query.data?.items ?? []).toSorted((a, b) => Number(hasProblem(b)) - Number(hasProblem(a)));
  const pages = { hasNextPage: items.length > rowCount, fetchNextPage: () => setRowCount(rowCount + ROWS_PER_PAGE) };
  const restoreDisabledReason = disabledReasonFor('admin') ?? (query.data ? null : 'The status is not available.');
  const actions = (
    <>
      <Button
        size="small"
        icon={CloudUpload}
        disabledReason={disabledReasonFor('operator')}
        busy={upload.isPending}
        onClick={() => upload.mutate(undefined)}
      >
        Upload now
      </Button>
      <Button
        size="small"
        icon={ArchiveRestore}
        disabledReason={restoreDisabledReason}
        onClick={() => setDialogStatus(query.data)}
      >
        Restore site…
      </Button>
    </>
  );
  const empty = <Empty icon={CloudUpload} title="The cluster has no files, images or VMs" />;
  return (
    <>
      {upload.data && (
        <JobNotice key={`upload-${upload.data.jobId}`} jobId={upload.data.jobId} title="Uploading files and images" />
      )}
      {restoreJobId && (
        <JobNotice
          key={restoreJobId}
          jobId={restoreJobId}
          title="Restoring the site"
          renderSuccess={({ result }) => <RestoreResult result={result} />}
        />
      )}
      <ComputeFailure failure={upload.failure} errorTitle="Failed to start the upload" />
      <Panel
        title="Site recovery"
        note={
          <>
            {query.data?.location} {HELP}
          </>
        }
        actions={actions}
        flush
      >
        <ListState
          query={{ ...query, ...pages }}
          subject="The site status"
          isEmpty={items.length === 0}
          empty={empty}
          loadMoreLabel="Show more"
        >
          <DataTable
            label="Files, images and VMs"
            rows={items}
            getRowId={(item) => Object.values(item).join()}
            columns={COLUMNS}
            limit={rowCount}
          />
        </ListState>
      </Panel>
      {dialogStatus && (
        <RestoreSiteDialog
          status={dialogStatus}
          onStarted={setRestoreJobId}
          onClose={() => setDialogStatus(undefined)}
        />
      )}
    </>
  );
};

const hasProblem = ({ state, backedUpAt }: SiteItem): boolean => state === 'missing' || backedUpAt === null;

const RestoreResult = ({ result }: { readonly result: unknown }) => {
  const { data } = SiteRestoreResultSchema.safeParse(result);
  if (data === undefined) return null;
  const title = `Restored ${pluralize(data.files, 'file')}, ${pluralize(data.images, 'image')} and ${pluralize(data.vms, 'VM')}`;
  return (
    <Notice tone={data.warnings.length > 0 ? 'warning' : 'ok'} role="status" title={title}>
      {data.warnings.map((warning) => (
        <p key={warning}>{capitalizeSentence(warning)}</p>
      ))}
    </Notice>
  );
};

type DialogProps = {
  readonly status: SiteStatus;
  readonly onStarted: (jobId: string) => void;
  readonly onClose: () => void;
};

const RestoreSiteDialog = ({ status: { unreachableNodes: lostNodes }, onStarted, onClose }: DialogProps) => {
  const pools = (usePools().data?.items ?? []).map(toNameOption);
  const [options, setOptions] = useState({ start: true, includeDeleted: false, fallbackPool: '' });
  const change = (changes: Partial<typeof options>) => setOptions({ ...options, ...changes });
  return (
    <ConfirmDialog
      title="Restore the site?"
      name={SITE_RESTORE_CONFIRMATION}
      verb="Restore site"
      icon={ArchiveRestore}
      rule="admin"
      request={(api) => api.site.restore.mutate}
      input={{
        ...options,
        fallbackPool: options.fallbackPool || undefined,
        lostNodes,
        confirm: SITE_RESTORE_CONFIRMATION,
      }}
      refresh="compute"
      errorTitle="Failed to start the restore"
      onDone={({ jobId }) => {
        onStarted(jobId);
        onClose();
      }}
      onClose={onClose}
    >
      <p>All missing files, images and VMs will be restored from the object store. Each VM keeps its identity.</p>
      {lostNodes.length > 0 && (
        <Notice tone="warning" title={`These unreachable hosts will be deleted: ${lostNodes.join(', ')}`}>
          <p>Make sure that the hosts are permanently down. Otherwise, their VMs will run twice.</p>
        </Notice>
      )}
      <p>
        A former host whose name a new host uses is treated as powered off. {describeDisarmedHostRisk('this cluster')}
      </p>
      <SelectField
        label="Fallback pool"
        size="normal"
        hint="Used for disks whose own pool is unavailable. If the pool is not shared, those VMs lose high availability."
        options={[{ value: '', label: 'None' }, ...pools]}
        value={options.fallbackPool}
        onValue={(fallbackPool) => change({ fallbackPool })}
      />
      <Checkbox checked={options.start} onChange={(start) => change({ start })}>
        Start the VMs that were running
      </Checkbox>
      <Checkbox checked={options.includeDeleted} onChange={(includeDeleted) => change({ includeDeleted })}>
        Also restore deleted VMs that still have backups
      </Checkbox>
    </ConfirmDialog>
  );
};
