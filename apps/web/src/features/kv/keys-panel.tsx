import type { KvEntry } from '@quorate/core/api/kv';
import { useInfiniteQuery } from '@tanstack/react-query';
import { Braces, Plus } from 'lucide-react';
import { NothingFound, SearchField, useSearch } from '../../components/list-search';
import { ListState } from '../../components/list-state';
import { usePageContext } from '../../components/page-context';
import { RelativeTime } from '../../components/time-text';
import { useTRPC } from '../../lib/api-context';
import { formatBytes, formatPlural, formatSpan } from '../../lib/format';
import { useOpenDialog, useQueryParams } from '../../lib/use-query-params';
import { ActionMenu } from '../../ui/action-menu';
import { Button } from '../../ui/button';
import { type Column, DataTable } from '../../ui/data-table';
import { Empty } from '../../ui/empty';
import { FilterField } from '../../ui/filter-field';
import { Notice } from '../../ui/notice';
import { Panel } from '../../ui/panel';
import { DeleteKeyDialog, KeyDialog } from './key-dialogs';
import { keyPagesQuery } from './kv-queries';

type OpenDialog =
  { readonly action: 'set'; readonly entry: KvEntry | null } | { readonly action: 'delete'; readonly entry: KvEntry };

const COLUMNS: readonly Column<KvEntry>[] = [
  {
    header: 'Key',
    cell: ({ key }) => (
      <span className="block min-w-32 font-mono text-xs leading-5 font-semibold wrap-anywhere">{key}</span>
    ),
    sortValue: ({ key }) => key,
  },
  {
    header: 'Value',
    cell: ({ value }) => (
      <span className="line-clamp-2 max-w-xl min-w-32 font-mono text-xs leading-5 wrap-anywhere">
        {value === '' ? <i className="text-faint">empty</i> : value}
      </span>
    ),
  },
  {
    header: 'Version',
    align: 'right',
    cell: ({ version }) => version,
    sortValue: ({ version }) => version,
    isDescendingFirst: true,
  },
  {
    header: 'Modified',
    cell: ({ updatedAt, updatedBy }) => (
      <span className="whitespace-nowrap">
        <RelativeTime at={updatedAt} /> <span className="text-soft">by {updatedBy}</span>
      </span>
    ),
    sortValue: ({ updatedAt }) => updatedAt,
    isDescendingFirst: true,
  },
];

/**
 * Lists the keys of the key-value store, filtered by prefix or search text. Without quorum, it shows the serving
 * replica's local copy with a warning.
 */
export const KeysPanel = () => {
  const { disabledReasonFor, status } = usePageContext();
  const [params, updateQuery] = useQueryParams();
  const prefix = params.get('prefix') ?? '';
  const search = useSearch();
  const query = useInfiniteQuery(keyPagesQuery(useTRPC(), { prefix, search, isLocal: !status.quorum.hasQuorum }));
  const [dialog, setDialog] = useOpenDialog<OpenDialog>({ action: 'set', entry: null });
  const close = () => setDialog(null);
  const firstPage = query.data?.pages[0];
  const entries = query.data?.pages.flatMap((page) => page.entries) ?? [];
  const disabledReason = disabledReasonFor('operator');
  return (
    <Panel
      title="Keys"
      note={
        firstPage &&
        `${formatPlural(firstPage.count, 'key')}, ${formatBytes(firstPage.usedBytes)} of ${formatBytes(firstPage.quotaBytes)} used`
      }
      actions={
        <Button
          size="small"
          variant="primary"
          icon={Plus}
          disabledReason={disabledReason}
          onClick={() => setDialog({ action: 'set', entry: null })}
        >
          Create key
        </Button>
      }
      flush
    >
      <div className="flex flex-col gap-3 border-b border-line px-4 py-3">
        {firstPage?.maxAgeMs !== undefined && (
          <Notice tone="warning" title={`No quorum: showing the local copy on ${status.servedBy.name}`}>
            {firstPage.maxAgeMs === null
              ? 'The values may be out of date. Their age is unknown.'
              : `The values may be up to ${formatSpan(firstPage.maxAgeMs)} out of date.`}
          </Notice>
        )}
        <search aria-label="Search keys" className="grid grid-cols-2 items-end gap-3">
          <FilterField
            label="Key prefix"
            placeholder="db/"
            value={prefix}
            onValue={(value) => updateQuery({ prefix: value })}
          />
          <SearchField placeholder="Key or value" />
        </search>
      </div>
      <ListState
        query={query}
        subject="The keys"
        isEmpty={entries.length === 0}
        loadMoreLabel="Show more keys"
        empty={
          search !== '' ? (
            <NothingFound search={search} />
          ) : (
            <Empty icon={Braces} title={prefix === '' ? 'No keys' : `No keys start with ${prefix}`} />
          )
        }
      >
        <DataTable
          label="Keys"
          rows={entries}
          getRowId={({ key }) => key}
          columns={COLUMNS}
          actions={(entry) => (
            <KeyActions
              name={entry.key}
              disabledReason={disabledReason}
              onAction={(action) => setDialog({ action, entry })}
            />
          )}
          isPartial={query.hasNextPage}
          columnChoiceId="keys"
        />
      </ListState>
      {dialog?.action === 'set' && <KeyDialog existing={dialog.entry} onClose={close} />}
      {dialog?.action === 'delete' && <DeleteKeyDialog entry={dialog.entry} onClose={close} />}
    </Panel>
  );
};

type KeyActionsProps = {
  readonly name: string;
  readonly disabledReason: string | null;
  readonly onAction: (action: OpenDialog['action']) => void;
};

const KeyActions = ({ name, disabledReason, onAction }: KeyActionsProps) => (
  <>
    <Button size="small" variant="quiet" aria-label={`Edit ${name}…`} onClick={() => onAction('set')}>
      Edit…
    </Button>
    <ActionMenu
      name={name}
      actions={[{ label: 'Delete…', disabledReason, isDanger: true, onSelect: () => onAction('delete') }]}
    />
  </>
);
