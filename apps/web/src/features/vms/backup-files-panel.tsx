'use client';

// Browses the files in a VM backup. The backup's ID and the path are in the URL.

import { toDownloadName } from '@quorate/core/api/vm-backup-files';
import type { GuestFile, GuestFileSystem, GuestListing } from '@quorate/core/compute/guest-files';
import { useInfiniteQuery, useQuery } from '@tanstack/react-query';
import { Folder } from 'lucide-react';
import type { ReactNode } from 'react';
import { ColumnHeads, ComputeFailure, RowButton } from '../../components/compute-components';
import { ListState } from '../../components/list-state';
import { PageLink } from '../../components/page-link';
import { TimeText } from '../../components/time-text';
import { useApi, useServing, useTRPC } from '../../lib/api-context';
import { capitalizeSentence, formatBytes } from '../../lib/format';
import { downloadUrl } from '../../lib/save-file';
import { useApiMutation } from '../../lib/use-api-mutation';
import { Button } from '../../ui/button';
import { Empty } from '../../ui/empty';
import { Panel } from '../../ui/panel';
import { ActionsCell, Cell, RowHead, Table } from '../../ui/table';
import { toBackupFilesHref } from './backup-row';

type Location = { readonly id: string; readonly path: string };
type Download = { readonly path: string; readonly isArchive: boolean };
type RowProps = Location & { readonly onDownload: (download: Download) => void };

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
  const rowProps = (name: string): RowProps => ({ id, path: toChild(name), onDownload: download.mutate });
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
          <Table
            label={isRoot ? 'File systems' : 'Files'}
            head={<ColumnHeads names={['Name', 'Type', 'Size', isRoot ? 'Label' : 'Modified']} actions />}
          >
            {first?.fileSystems.map((entry) => (
              <FileSystemRow key={entry.name} fileSystem={entry} {...rowProps(entry.name)} />
            ))}
            {pages
              .flatMap(({ files }) => files)
              .map((file) => (
                <FileRow key={file.name} file={file} {...rowProps(file.name)} />
              ))}
          </Table>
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

const FileSystemRow = ({ fileSystem, id, path, onDownload }: RowProps & { readonly fileSystem: GuestFileSystem }) => {
  const { name, type, label, sizeBytes, problem } = fileSystem;
  const reason = problem && capitalizeSentence(problem);
  return (
    <tr>
      <RowHead>
        <span className={NAME_CLASSES}>
          {problem === null ? (
            <FolderLink id={id} path={path}>
              {name}
            </FolderLink>
          ) : (
            name
          )}
        </span>
      </RowHead>
      <Cell>
        {type || 'Unknown'}
        {reason && <span className="block min-w-40 text-xs text-soft wrap-anywhere">{reason}</span>}
      </Cell>
      <Cell>
        <span className="whitespace-nowrap">{formatBytes(sizeBytes)}</span>
      </Cell>
      <Cell>{label}</Cell>
      <ActionsCell>
        <RowButton
          verb="Download"
          name={name}
          disabledReason={reason}
          onClick={() => onDownload({ path, isArchive: true })}
        />
      </ActionsCell>
    </tr>
  );
};

const FileRow = ({ file, id, path, onDownload }: RowProps & { readonly file: GuestFile }) => {
  const { name, type, sizeBytes, modifiedAt, linkTarget } = file;
  const isArchive = type === 'directory';
  return (
    <tr>
      <RowHead>
        <span className={NAME_CLASSES}>
          {isArchive || type === 'symlink' ? (
            <FolderLink id={id} path={path}>
              {name}
            </FolderLink>
          ) : (
            name
          )}
          {linkTarget !== null && <span className="text-soft"> → {linkTarget}</span>}
        </span>
      </RowHead>
      <Cell>{TYPE_LABELS[type]}</Cell>
      <Cell>{type === 'file' && <span className="whitespace-nowrap">{formatBytes(sizeBytes)}</span>}</Cell>
      <Cell>{modifiedAt && <TimeText at={modifiedAt} />}</Cell>
      <ActionsCell>
        <RowButton
          verb="Download"
          name={name}
          disabledReason={isArchive || type === 'file' ? null : 'Only files and folders can be downloaded.'}
          onClick={() => onDownload({ path, isArchive })}
        />
      </ActionsCell>
    </tr>
  );
};
