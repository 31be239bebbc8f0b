// Browses the files in a VM backup. The backup's ID and the path are in the URL.

import { toDownloadName } from '@quorate/core/api/vm-backup-files';
import type { GuestFile, GuestFileSystem, GuestListing } from '@quorate/core/vm-backups/guest-files';
import { useInfiniteQuery, useQuery } from '@tanstack/react-query';
import { Folder } from 'lucide-react';
import type { ReactNode } from 'react';
import { ComputeFailure, RowButton } from '../../../components/compute-components';
import { ListState } from '../../../components/list-state';
import { PageLink } from '../../../components/page-link';
import { TimeText } from '../../../components/time-text';
import { useApi, useServing, useTRPC } from '../../../lib/api-context';
import { capitalizeSentence, formatBytes } from '../../../lib/format';
import { downloadUrl } from '../../../lib/save-file';
import { useApiMutation } from '../../../lib/use-api-mutation';
import { Button } from '../../../ui/button';
import { DataTable } from '../../../ui/data-table';
import { Empty } from '../../../ui/empty';
import { Panel } from '../../../ui/panel';
import { toBackupFilesHref } from './backup-table';

type Location = { readonly id: string; readonly path: string };
type Download = { readonly path: string; readonly isArchive: boolean };
type TableProps = {
  /** The ID of the backup. */
  readonly id: string;
  readonly getPath: (name: string) => string;
  readonly onDownload: (download: Download) => void;
};

const NAME_CLASSES = 'block min-w-32 font-mono text-xs leading-5 wrap-anywhere';
const TYPE_LABELS = {
  file: 'File',
  directory: 'Folder',
  symlink: 'Symbolic link',
  special: 'Special file',
  unreadable: 'Unreadable',
} satisfies Record<GuestFile['type'], string>;

/** A backup never changes and every request is audited, so a listing is not refreshed. */
const useListing = ({ id, path }: Location) => {
  const api = useApi();
  return useInfiniteQuery({
    queryKey: ['vm-backup-files', id, path],
    queryFn: async ({ pageParam: cursor, signal }): Promise<GuestListing> => {
      for (;;) {
        const { listing } = await api.vmBackups.browse.mutate({ id, path, cursor }, { signal });
        if (listing !== null) return listing;
      }
    },
    initialPageParam: undefined as string | undefined,
    getNextPageParam: ({ nextCursor }) => nextCursor ?? undefined,
    staleTime: Number.POSITIVE_INFINITY,
  });
};

export const BackupFilesPanel = ({ id, path: requestedPath }: Location) => {
  const api = useApi();
  const serving = useServing();
  const names = requestedPath.split('/').filter((name) => name !== '');
  const path = `/${names.join('/')}`;
  const backup = useQuery(useTRPC().vmBackups.get.queryOptions({ id })).data;
  const query = useListing({ id, path });
  const download = useApiMutation({
    run: (file: Download, idempotency) => api.vmBackups.download.mutate({ id, path: file.path }, idempotency),
    onSuccess: ({ content }, file) => downloadUrl(toDownloadName(file.path, file.isArchive), serving.url + content),
  });
  const pages = query.data?.pages ?? [];
  const [first] = pages;
  const toChild = (name: string): string => (first?.kind === 'file' ? path : `/${[...names, name].join('/')}`);
  const tableProps = { id, getPath: toChild, onDownload: download.mutate };
  const actions = (
    <>
      {query.isError && (
        <Button size="small" busy={query.isFetching} onClick={() => void query.refetch()}>
          Try again
        </Button>
      )}
      {first?.kind === 'directory' && (
        <Button size="small" busy={download.isPending} onClick={() => download.mutate({ path, isArchive: true })}>
          Download this folder
        </Button>
      )}
    </>
  );
  const isRoot = names.length === 0;
  return (
    <>
      <ComputeFailure failure={download.failure} errorTitle="Failed to start the download" />
      <Panel
        title={backup ? `Files in the backup of ${backup.vm}` : 'Files in the backup'}
        note={backup && <TimeText at={backup.takenAt} />}
        actions={actions}
        flush
      >
        <Breadcrumbs id={id} names={names} />
        {query.isPending && (
          <p role="status" className="px-4 pt-4 text-sm text-soft">
            Reading the backup. Opening a backup can take a few minutes the first time.
          </p>
        )}
        <ListState
          query={query}
          subject="The files"
          isEmpty={first === undefined || first.total === 0}
          empty={<Empty icon={Folder} title={isRoot ? 'This backup has no file systems' : 'This folder is empty'} />}
          loadMoreLabel="Show more files"
        >
          {isRoot ? (
            <FileSystemTable fileSystems={first?.fileSystems ?? []} {...tableProps} />
          ) : (
            <FileTable files={pages.flatMap(({ files }) => files)} isPartial={query.hasNextPage} {...tableProps} />
          )}
        </ListState>
      </Panel>
    </>
  );
};

const FolderLink = ({ id, path, children }: Location & { readonly children: ReactNode }) => (
  <PageLink href={toBackupFilesHref(id, path)} className="inline-block min-w-6 py-0.5 underline underline-offset-2">
    {children}
  </PageLink>
);

const Breadcrumbs = ({ id, names }: { readonly id: string; readonly names: readonly string[] }) => (
  <nav aria-label="Path" className="border-b border-line px-4 py-3 text-sm wrap-anywhere">
    <FolderLink id={id} path="/">
      File systems
    </FolderLink>
    {names.map((name, index) => {
      const path = `/${names.slice(0, index + 1).join('/')}`;
      return (
        <span key={path}>
          {' / '}
          <FolderLink id={id} path={path}>
            {name}
          </FolderLink>
        </span>
      );
    })}
  </nav>
);

const FileSystemTable = ({
  fileSystems,
  id,
  getPath,
  onDownload,
}: TableProps & { readonly fileSystems: readonly GuestFileSystem[] }) => (
  <DataTable
    label="File systems"
    rows={fileSystems}
    getRowId={({ name }) => name}
    columns={[
      {
        header: 'Name',
        cell: ({ name, problem }) => (
          <span className={NAME_CLASSES}>
            {problem === null ? (
              <FolderLink id={id} path={getPath(name)}>
                {name}
              </FolderLink>
            ) : (
              name
            )}
          </span>
        ),
        sortValue: ({ name }) => name,
      },
      {
        header: 'Type',
        cell: ({ type, problem }) => (
          <>
            {type || 'Unknown'}
            {problem && (
              <span className="block min-w-40 text-xs text-soft wrap-anywhere">{capitalizeSentence(problem)}</span>
            )}
          </>
        ),
        sortValue: ({ type }) => type,
      },
      {
        header: 'Size',
        cell: ({ sizeBytes }) => <span className="whitespace-nowrap">{formatBytes(sizeBytes)}</span>,
        sortValue: ({ sizeBytes }) => sizeBytes,
        isDescendingFirst: true,
      },
      { header: 'Label', cell: ({ label }) => label, sortValue: ({ label }) => label || null },
    ]}
    actions={({ name, problem }) => (
      <RowButton
        verb="Download"
        name={name}
        disabledReason={problem && capitalizeSentence(problem)}
        onClick={() => onDownload({ path: getPath(name), isArchive: true })}
      />
    )}
  />
);

type FileTableProps = TableProps & { readonly files: readonly GuestFile[]; readonly isPartial: boolean };

const FileTable = ({ files, isPartial, id, getPath, onDownload }: FileTableProps) => (
  <DataTable
    label="Files"
    rows={files}
    getRowId={({ name }) => name}
    isPartial={isPartial}
    columns={[
      {
        header: 'Name',
        cell: ({ name, type, linkTarget }) => (
          <span className={NAME_CLASSES}>
            {type === 'directory' || type === 'symlink' ? (
              <FolderLink id={id} path={getPath(name)}>
                {name}
              </FolderLink>
            ) : (
              name
            )}
            {linkTarget !== null && <span className="text-soft"> → {linkTarget}</span>}
          </span>
        ),
        sortValue: ({ name }) => name,
      },
      { header: 'Type', cell: ({ type }) => TYPE_LABELS[type], sortValue: ({ type }) => TYPE_LABELS[type] },
      {
        header: 'Size',
        cell: ({ type, sizeBytes }) =>
          type === 'file' && <span className="whitespace-nowrap">{formatBytes(sizeBytes)}</span>,
        sortValue: ({ type, sizeBytes }) => (type === 'file' ? sizeBytes : null),
        isDescendingFirst: true,
      },
      {
        header: 'Modified',
        cell: ({ modifiedAt }) => modifiedAt && <TimeText at={modifiedAt} />,
        sortValue: ({ modifiedAt }) => modifiedAt,
        isDescendingFirst: true,
      },
    ]}
    actions={({ name, type }) => (
      <RowButton
        verb="Download"
        name={name}
        disabledReason={type === 'directory' || type === 'file' ? null : 'Only files and folders can be downloaded.'}
        onClick={() => onDownload({ path: getPath(name), isArchive: type === 'directory' })}
      />
    )}
  />
);
