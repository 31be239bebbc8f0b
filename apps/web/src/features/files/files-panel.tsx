import type { StoredFile } from '@quorate/core/api/files';
import { describeCopies, type FileState } from '@quorate/core/descriptions/file-copies';
import { useQuery } from '@tanstack/react-query';
import { File, Trash2, Upload } from 'lucide-react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { FailureNotice } from '../../components/failure-notice';
import { ListState } from '../../components/list-state';
import { usePageContext } from '../../components/page-context';
import { RelativeTime } from '../../components/time-text';
import { useApi, useServing, useTRPC } from '../../lib/api-context';
import { formatBytes, formatPlural } from '../../lib/format';
import { LIVE } from '../../lib/query-options';
import { downloadUrl } from '../../lib/save-file';
import { useApiMutation } from '../../lib/use-api-mutation';
import { useOpenDialog, useQueryParams } from '../../lib/use-query-params';
import { ActionMenu } from '../../ui/action-menu';
import { Button } from '../../ui/button';
import { CopyButton } from '../../ui/copy-button';
import { type Column, DataTable } from '../../ui/data-table';
import { Empty } from '../../ui/empty';
import { FilterField } from '../../ui/filter-field';
import { Panel } from '../../ui/panel';
import { StatusLabel } from '../../ui/status-label';
import type { Tone } from '../../ui/tone';
import { UploadDialog } from './upload-dialog';

const TONES = {
  stored: 'ok',
  'too few copies': 'warning',
  'no copy': 'critical',
  'being copied': 'info',
  'upload not finished': 'neutral',
} satisfies Record<FileState, Tone>;

const COLUMNS: readonly Column<StoredFile>[] = [
  {
    header: 'Name',
    cell: ({ name }) => (
      <span className="block min-w-32 font-mono text-xs leading-5 font-semibold wrap-anywhere">{name}</span>
    ),
    sortValue: ({ name }) => name,
  },
  {
    header: 'Size',
    align: 'right',
    cell: ({ sizeBytes }) => formatBytes(sizeBytes),
    sortValue: ({ sizeBytes }) => sizeBytes,
    isDescendingFirst: true,
  },
  {
    header: 'Copies',
    cell: (file) => {
      const { copies } = file;
      const { state, detail } = describeCopies(file);
      return (
        <>
          <StatusLabel tone={TONES[state]}>
            {copies} of {file.replicas.length}, {state}
          </StatusLabel>
          <span className="block text-xs text-soft">{detail}</span>
        </>
      );
    },
    sortValue: ({ copies }) => copies,
  },
  {
    header: 'SHA-256',
    cell: ({ name, sha256 }) => (
      <span className="-my-1 inline-flex items-center gap-1 font-mono text-xs">
        {sha256.slice(0, 12)}… <CopyButton text={sha256} description={`the SHA-256 of ${name}`} />
      </span>
    ),
  },
  {
    header: 'Uploaded',
    cell: (file) => (
      <span className="whitespace-nowrap">
        <RelativeTime at={file.createdAt} /> <span className="text-soft">({file.createdBy})</span>
      </span>
    ),
    sortValue: ({ createdAt }) => createdAt,
    isDescendingFirst: true,
  },
];

/** Lists the replicated files with their number of copies, and offers upload, download and deletion. */
export const FilesPanel = () => {
  const api = useApi();
  const trpc = useTRPC();
  const serving = useServing();
  const disabledReason = usePageContext().disabledReasonFor('operator');
  const [params, updateQuery] = useQueryParams();
  const search = params.get('search') ?? '';
  const query = useQuery(trpc.files.list.queryOptions(undefined, LIVE));
  const [openDialog, setOpenDialog] = useOpenDialog<StoredFile | 'upload'>('upload');
  const dialogProps = { onClose: () => setOpenDialog(null), onChange: () => query.refetch() };
  const download = useApiMutation({
    run: (name: string) => api.files.get.query({ name }),
    onSuccess: ({ file, content }) => downloadUrl(file.name, serving.url + content),
  });
  const { data } = query;
  const files =
    data?.files.filter(({ name, sha256 }) => `${name} ${sha256}`.toLowerCase().includes(search.toLowerCase())) ?? [];
  return (
    <Panel
      title="Replicated files"
      note={
        data &&
        `${formatPlural(data.files.length, 'file')}, ${formatBytes(data.usedBytes)} of ${formatBytes(data.quotaBytes)} used`
      }
      actions={
        <Button
          size="small"
          variant="primary"
          icon={Upload}
          disabledReason={disabledReason}
          onClick={() => setOpenDialog('upload')}
        >
          Upload file
        </Button>
      }
      flush
    >
      <div className="flex flex-col gap-3 border-b border-line px-4 py-3">
        <FilterField
          label="Name or SHA-256"
          placeholder="debian"
          value={search}
          onValue={(value) => updateQuery({ search: value })}
        />
        {download.failure && <FailureNotice failure={download.failure} errorTitle="Failed to download the file" />}
      </div>
      <ListState
        query={query}
        subject="The files"
        isEmpty={files.length === 0}
        empty={<Empty icon={File} title={search === '' ? 'No files' : `No files match “${search}”`} />}
      >
        <DataTable
          label="Files"
          rows={files}
          getRowId={({ name }) => name}
          columns={COLUMNS}
          actions={(file) => (
            <FileActions
              file={file}
              disabledReason={disabledReason}
              onDownload={() => download.mutate(file.name)}
              onDelete={() => setOpenDialog(file)}
            />
          )}
          columnChoiceId="files"
        />
      </ListState>
      {openDialog === 'upload' ? (
        <UploadDialog {...dialogProps} />
      ) : (
        openDialog && <DeleteFileDialog file={openDialog} {...dialogProps} />
      )}
    </Panel>
  );
};

type FileActionsProps = {
  readonly file: StoredFile;
  readonly disabledReason: string | null;
  readonly onDownload: () => void;
  readonly onDelete: () => void;
};

const FileActions = ({ file: { name, copies }, disabledReason, onDownload, onDelete }: FileActionsProps) => (
  <>
    <Button
      size="small"
      variant="quiet"
      aria-label={`Download ${name}`}
      disabledReason={copies === 0 ? 'No reachable host has a complete copy of this file.' : null}
      onClick={onDownload}
    >
      Download
    </Button>
    <ActionMenu name={name} actions={[{ label: 'Delete…', disabledReason, isDanger: true, onSelect: onDelete }]} />
  </>
);

type DeleteProps = { readonly file: StoredFile; readonly onClose: () => void };

const DeleteFileDialog = ({ file: { name, sha256 }, onClose }: DeleteProps) => {
  return (
    <ConfirmDialog
      title={`Delete ${name}?`}
      name={name}
      verb="Delete file"
      icon={Trash2}
      rule="operator"
      request={(api) => api.files.delete.mutate}
      input={{ name, sha256 }}
      refresh={(trpc) => [trpc.files.pathFilter()]}
      errorTitle="Failed to delete the file"
      onClose={onClose}
    >
      <p>The file will be permanently deleted from every host.</p>
    </ConfirmDialog>
  );
};
