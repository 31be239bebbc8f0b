import type { LogLine, LogQuery, ReadLogOutput } from '@quorate/core/api/diagnostics';
import { useQuery, useQueryClient } from '@tanstack/react-query';
import { Lock, Pause, Play, ScrollText } from 'lucide-react';
import { useState } from 'react';
import { ListState } from '../../components/list-state';
import { usePageContext } from '../../components/page-context';
import { TimeText } from '../../components/time-text';
import { useApi, useTRPC } from '../../lib/api-context';
import { useQueryParams } from '../../lib/use-query-params';
import { Button } from '../../ui/button';
import { Empty } from '../../ui/empty';
import { FilterField } from '../../ui/filter-field';
import { Panel } from '../../ui/panel';
import { SelectField } from '../../ui/select-field';

const POLL_MS = 1_000;
const MAX_LINES = 300;
const SOURCES = [
  { value: 'daemon', label: 'quorated' },
  { value: 'etcd', label: 'etcd' },
  { value: 'agent', label: 'VM agent' },
] as const;
const LEVELS = [
  { value: 'debug', label: 'All levels' },
  { value: 'warn', label: 'Warnings and errors' },
  { value: 'error', label: 'Errors' },
] as const;
const LEVEL_CLASSES = {
  debug: 'text-faint',
  info: 'text-faint',
  warn: 'font-semibold text-warning',
  error: 'font-semibold text-critical',
} as const;

type LogFilter = Pick<LogQuery, 'level' | 'source' | 'text'> & { readonly replica: string };

/** Polls for new log lines and appends them to the cached ones, so the last lines of a failed replica stay visible. */
const useLog = (
  filter: LogFilter,
  { isPaused, isAllowed }: { readonly isPaused: boolean; readonly isAllowed: boolean },
) => {
  const { diagnostics } = useApi();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const queryKey = trpc.diagnostics.log.queryKey(filter);
  return useQuery({
    queryKey,
    queryFn: async ({ signal }): Promise<ReadLogOutput> => {
      const cached = queryClient.getQueryData(queryKey);
      const next = await diagnostics.log.query(
        { ...filter, limit: MAX_LINES, ...(cached && { after: cached.cursor }) },
        { signal },
      );
      const gap: LogLine = {
        id: `gap-${next.cursor}`,
        at: '',
        level: 'warn',
        message: 'Some lines may be missing here, because Quorate restarted or its log buffer overflowed.',
        facts: '',
      };
      return {
        ...next,
        lines: [...(cached?.lines ?? []), ...(next.hasGap ? [gap] : []), ...next.lines].slice(-MAX_LINES),
      };
    },
    enabled: isAllowed,
    retry: false,
    refetchInterval: isPaused ? false : POLL_MS,
    refetchIntervalInBackground: false,
    refetchOnWindowFocus: !isPaused,
  });
};

/** Follows a log of a host, newest first. A host without a replica has only the log of its agent. */
export const LogPanel = ({ host }: { readonly host: string }) => {
  const { status, currentUser } = usePageContext();
  const [params, updateQuery] = useQueryParams();
  const [isPaused, setPaused] = useState(false);
  const isReplica = status.members.some(({ name }) => name === host);
  const source = SOURCES.find(({ value }) => isReplica && value === params.get('source'))?.value ?? 'daemon';
  const level = LEVELS.find(({ value }) => value === params.get('level'))?.value ?? 'debug';
  const text = params.get('text') ?? '';
  const isAllowed = currentUser.role !== 'viewer';
  const query = useLog({ replica: host, source, level, ...(text === '' ? {} : { text }) }, { isPaused, isAllowed });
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
        {isReplica && (
          <SelectField
            label="Source"
            options={SOURCES}
            value={source}
            onValue={(value) => updateQuery({ source: value })}
          />
        )}
        <SelectField label="Level" options={LEVELS} value={level} onValue={(value) => updateQuery({ level: value })} />
        <FilterField label="Contains" maxLength={128} value={text} onValue={(value) => updateQuery({ text: value })} />
      </div>
      <ListState
        query={query}
        subject="The log"
        isEmpty={lines.length === 0}
        empty={<NoLines unit={isReplica && source !== 'agent' ? 'quorated' : 'quorate-agent'} />}
      >
        <ol aria-label={`Log of ${host}`} className="divide-y divide-line text-xs">
          {lines.map((line) => (
            <Line key={line.id} line={line} />
          ))}
        </ol>
      </ListState>
    </Panel>
  );
};

const NoLines = ({ unit }: { readonly unit: string }) => (
  <Empty icon={ScrollText} title="No matching log lines">
    <p className="max-w-prose">
      Each host keeps only its most recent log lines since Quorate started. To read the full log, run this command on
      the host: <code className="font-mono text-xs">journalctl -u {unit}</code>.
    </p>
  </Empty>
);

const Line = ({ line: { at, level, message, facts } }: { readonly line: LogLine }) => (
  <li className="flex flex-wrap gap-x-3 px-4 py-1.5 leading-5">
    <span className="whitespace-nowrap text-soft tabular-nums">{at !== '' && <TimeText at={at} />}</span>
    <span className={`w-10 ${LEVEL_CLASSES[level]}`}>{level}</span>
    <span className="min-w-0 flex-1 basis-72 font-mono wrap-anywhere">
      {message} <span className="text-soft">{facts}</span>
    </span>
  </li>
);
