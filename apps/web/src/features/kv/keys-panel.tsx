'use client';

import type { KvEntry } from '@quorate/core/api/kv';
import { useInfiniteQuery } from '@tanstack/react-query';
import { Braces, Plus } from 'lucide-react';
import { useFrame } from '../../components/frame';
import { NothingFound, SearchField, useSearch } from '../../components/list-search';
import { ListState } from '../../components/list-state';
import { RelativeTime } from '../../components/time-text';
import { useTRPC } from '../../lib/api-context';
import { formatBytes, formatPlural, formatSpan } from '../../lib/format';
import { useAddressQuery, useDoing } from '../../lib/use-address-query';
import { ActionMenu } from '../../ui/action-menu';
import { Button } from '../../ui/button';
import { Empty } from '../../ui/empty';
import { FilterField } from '../../ui/filter-field';
import { Notice } from '../../ui/notice';
import { Panel } from '../../ui/panel';
import { ActionsCell, ActionsHead, Cell, Head, RowHead, Table } from '../../ui/table';
import { DeleteKeyDialog, KeyDialog } from './key-dialogs';
import { keyPagesQuery } from './kv-queries';

type Doing =
  | { readonly action: 'set'; readonly entry: KvEntry | null }
  | { readonly action: 'delete'; readonly entry: KvEntry };

/** The keys, narrowed by their beginning. Without a quorum as the serving replica has them, and it says so. */
export const KeysPanel = () => {
  const { refusalFor, status } = useFrame();
  const [address, changeAddress] = useAddressQuery();
  const prefix = address.get('prefix') ?? '';
  const search = useSearch();
  const query = useInfiniteQuery(keyPagesQuery(useTRPC(), { prefix, search, isLocal: !status.quorum.hasQuorum }));
  const [doing, setDoing] = useDoing<Doing>({ action: 'set', entry: null });
  const close = () => setDoing(null);
  const first = query.data?.pages[0];
  const entries = query.data?.pages.flatMap((page) => page.entries) ?? [];
  const refusal = refusalFor('operator');
  return (
    <Panel
      title="Keys"
      note={
        first &&
        `${formatPlural(first.count, 'key')}, ${formatBytes(first.usedBytes)} of ${formatBytes(first.quotaBytes)} used`
      }
      actions={
        <Button
          size="small"
          look="primary"
          icon={Plus}
          disabledReason={refusal}
          onClick={() => setDoing({ action: 'set', entry: null })}
        >
          Create key
        </Button>
      }
      flush
    >
      <div className="flex flex-col gap-3 border-b border-line px-4 py-3">
        {first?.maxAgeMs !== undefined && (
          <Notice tone="warning" title={`No quorum: showing the local copy on ${status.servedBy.name}`}>
            {first.maxAgeMs === null
              ? 'The values may be out of date. Their age is unknown.'
              : `The values may be up to ${formatSpan(first.maxAgeMs)} out of date.`}
          </Notice>
        )}
        <search aria-label="Search keys" className="grid grid-cols-2 gap-3">
          <FilterField
            label="Key prefix"
            placeholder="db/"
            value={prefix}
            onValue={(value) => changeAddress({ prefix: value })}
          />
          <SearchField placeholder="Key or value" />
        </search>
      </div>
      <ListState
        query={query}
        what="The keys"
        isEmpty={entries.length === 0}
        more="Show more keys"
        empty={
          search !== '' ? (
            <NothingFound search={search} />
          ) : (
            <Empty icon={Braces} title={prefix === '' ? 'No keys' : `No keys start with ${prefix}`}>
              <p className="max-w-prose">
                Create a key here or with <code className="font-mono text-xs">quorate kv put</code>. Clients can read
                keys from any replica and watch them for changes.
              </p>
            </Empty>
          )
        }
      >
        <Table
          label="Keys"
          head={
            <>
              <Head>Key</Head>
              <Head>Value</Head>
              <Head align="right">Version</Head>
              <Head>Modified</Head>
              <ActionsHead />
            </>
          }
        >
          {entries.map((entry) => (
            <KeyRow key={entry.key} entry={entry} refusal={refusal} onAct={(action) => setDoing({ action, entry })} />
          ))}
        </Table>
      </ListState>
      {doing?.action === 'set' && <KeyDialog edited={doing.entry} onClose={close} />}
      {doing?.action === 'delete' && <DeleteKeyDialog entry={doing.entry} onClose={close} />}
    </Panel>
  );
};

type RowProps = {
  readonly entry: KvEntry;
  readonly refusal: string | null;
  readonly onAct: (action: Doing['action']) => void;
};

const KeyRow = ({ entry: { key, value, version, updatedAt, updatedBy }, refusal, onAct }: RowProps) => (
  <tr>
    <RowHead>
      <span className="block min-w-32 font-mono text-xs leading-5 font-semibold wrap-anywhere">{key}</span>
    </RowHead>
    <Cell>
      <span className="line-clamp-2 max-w-xl min-w-32 font-mono text-xs leading-5 wrap-anywhere">
        {value === '' ? <i className="text-faint">empty</i> : value}
      </span>
    </Cell>
    <Cell align="right">{version}</Cell>
    <Cell>
      <span className="whitespace-nowrap">
        <RelativeTime at={updatedAt} /> <span className="text-soft">by {updatedBy}</span>
      </span>
    </Cell>
    <ActionsCell>
      <Button size="small" look="quiet" aria-label={`Edit ${key}…`} onClick={() => onAct('set')}>
        Edit…
      </Button>
      <ActionMenu
        name={key}
        actions={[{ label: 'Delete…', disabledReason: refusal, isDanger: true, onSelect: () => onAct('delete') }]}
      />
    </ActionsCell>
  </tr>
);
