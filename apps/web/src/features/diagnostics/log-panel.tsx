'use client';

import type { LogLine, LogQuery, ReadLogOutput } from '@quorate/core/api/diagnostics';
import { useQuery, useQueryClient } from '@tanstack/react-query';
import { Lock, Pause, Play, ScrollText } from 'lucide-react';
import { useState } from 'react';
import { useFrame } from '../../components/frame';
import { ListState } from '../../components/list-state';
import { TimeText } from '../../components/time-text';
import { useApi, useTRPC } from '../../lib/api-context';
import { useAddressQuery } from '../../lib/use-address-query';
import { Button } from '../../ui/button';
import { Empty } from '../../ui/empty';
import { FilterField } from '../../ui/filter-field';
import { Panel } from '../../ui/panel';
import { SelectField } from '../../ui/select-field';

const POLL_MS = 1_000;
const SHOWN = 300;
const SOURCES = [
  { value: 'daemon', label: 'quorated' },
  { value: 'etcd', label: 'etcd' },
] as const;
const LEVELS = [
  { value: 'debug', label: 'All levels' },
  { value: 'warn', label: 'Warnings and errors' },
  { value: 'error', label: 'Errors' },
] as const;
const levelLooks = {
  debug: 'text-faint',
  info: 'text-faint',
  warn: 'font-semibold text-warning',
  error: 'font-semibold text-critical',
} as const;

type Asked = Pick<LogQuery, 'level' | 'source' | 'text'> & { readonly replica: string };

/** Asks for what came since, and keeps what it has: also the last lines of a replica that has died. */
const useLog = (asked: Asked, { isPaused, isAllowed }: { readonly isPaused: boolean; readonly isAllowed: boolean }) => {
  const { diagnostics } = useApi();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const queryKey = trpc.diagnostics.log.queryKey(asked);
  return useQuery({
    queryKey,
    queryFn: async ({ signal }): Promise<ReadLogOutput> => {
      const before = queryClient.getQueryData(queryKey);
      const next = await diagnostics.log.query(
        { ...asked, limit: SHOWN, ...(before && { after: before.cursor }) },
        { signal },
      );
      const gap: LogLine = {
        id: `gap-${next.cursor}`,
        at: '',
        level: 'warn',
        message: 'Some lines may be missing here, because the replica restarted or its log buffer overflowed.',
        facts: '',
      };
      return { ...next, lines: [...(before?.lines ?? []), ...(next.hasGap ? [gap] : []), ...next.lines].slice(-SHOWN) };
    },
    enabled: isAllowed,
    retry: false,
    refetchInterval: isPaused ? false : POLL_MS,
    refetchIntervalInBackground: false,
    refetchOnWindowFocus: !isPaused,
  });
};

/** The end of the log of any replica as it grows, newest first. */
export const LogPanel = () => {
  const { status, reader } = useFrame();
  const [address, changeAddress] = useAddressQuery();
  const [isPaused, setPaused] = useState(false);
  const replicas = status.members.flatMap(({ name }) => (name === '' ? [] : [{ value: name, label: name }]));
  // The one that served at first: the page may go on at another, and that is no reason to show another log.
  const [first] = useState(status.servedBy.name);
  const replica =
    replicas.find(({ value }) => value === (address.get('replica') ?? first))?.value ?? status.servedBy.name;
  const source = SOURCES.find(({ value }) => value === address.get('source'))?.value ?? 'daemon';
  const level = LEVELS.find(({ value }) => value === address.get('level'))?.value ?? 'debug';
  const text = address.get('text') ?? '';
  const isAllowed = reader.role !== 'viewer';
  const query = useLog({ replica, source, level, ...(text === '' ? {} : { text }) }, { isPaused, isAllowed });
  const lines = query.data?.lines.toReversed() ?? [];
  if (!isAllowed)
    return (
      <Panel title="Logs">
        <Empty icon={Lock} title="Viewing logs requires the operator role" />
      </Panel>
    );
  return (
    <Panel
      title="Logs"
      note={isPaused ? 'paused' : 'live, newest first'}
      actions={
        <Button size="small" icon={isPaused ? Play : Pause} onClick={() => setPaused(!isPaused)}>
          {isPaused ? 'Resume' : 'Pause'}
        </Button>
      }
      flush
    >
      <div className="flex flex-wrap items-end gap-3 border-b border-line px-4 py-3">
        <SelectField
          label="Replica"
          options={replicas}
          value={replica}
          onValue={(value) => changeAddress({ replica: value })}
        />
        <SelectField
          label="Source"
          options={SOURCES}
          value={source}
          onValue={(value) => changeAddress({ source: value })}
        />
        <SelectField
          label="Level"
          options={LEVELS}
          value={level}
          onValue={(value) => changeAddress({ level: value })}
        />
        <FilterField
          label="Contains"
          maxLength={128}
          value={text}
          onValue={(value) => changeAddress({ text: value })}
        />
      </div>
      <ListState
        query={query}
        what="The log"
        isEmpty={lines.length === 0}
        empty={
          <Empty icon={ScrollText} title="No matching log lines">
            <p className="max-w-prose">
              Each replica keeps only its most recent log lines since it started. To read the full log, run this command
              on the host: <code className="font-mono text-xs">journalctl -u quorated</code>.
            </p>
          </Empty>
        }
      >
        <ol aria-label={`Log of ${replica}`} className="divide-y divide-line text-xs">
          {lines.map((line) => (
            <Line key={line.id} line={line} />
          ))}
        </ol>
      </ListState>
    </Panel>
  );
};

const Line = ({ line: { at, level, message, facts } }: { readonly line: LogLine }) => (
  <li className="flex flex-wrap gap-x-3 px-4 py-1.5 leading-5">
    <span className="whitespace-nowrap text-soft tabular-nums">{at !== '' && <TimeText at={at} />}</span>
    <span className={`w-10 ${levelLooks[level]}`}>{level}</span>
    <span className="min-w-0 flex-1 basis-72 font-mono wrap-anywhere">
      {message} <span className="text-soft">{facts}</span>
    </span>
  </li>
);
