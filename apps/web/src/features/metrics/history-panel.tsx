import { ChartNoAxesCombined, Table } from 'lucide-react';
import { type ReactNode, useState } from 'react';
import { Help } from '../../components/help';
import { ListState } from '../../components/list-state';
import { TextWithTimes } from '../../components/text-with-times';
import { TimeText } from '../../components/time-text';
import { capitalize, formatSpan } from '../../lib/format';
import { Empty } from '../../ui/empty';
import { IconButton } from '../../ui/icon-button';
import { Panel } from '../../ui/panel';
import { Segmented } from '../../ui/segmented';
import { ChartFigure } from './chart-figure';
import type { Chart } from './chart-series';
import type { Steps } from './history-series';
import { MARK_KINDS } from './marks';
import { PRESETS, type Preset, toInterval, toWholeMinutes } from './period';
import { PeriodForm } from './period-form';
import type { Marks } from './use-marks';
import type { PeriodState } from './use-period';

type HistoryPanelProps = PeriodState & {
  readonly title: string;
  readonly query: {
    readonly isPending: boolean;
    readonly isPlaceholderData: boolean;
    readonly error: unknown;
    readonly data: (Steps & { readonly offReason?: string | null }) | undefined;
  };
  readonly charts: readonly Chart[];
  readonly marks?: Marks;
  /** Explains why the period can be without data. */
  readonly emptyText: string;
  /** Links next to the title. */
  readonly note?: ReactNode;
  /** Notices, which are shown above the charts. */
  readonly children?: ReactNode;
};

const SEGMENTS = [...(Object.keys(PRESETS) as Preset[]), 'custom' as const].map((value) => ({
  value,
  label: capitalize(value),
}));

/** Shows the charts of a stored history with the controls for their period. */
export const HistoryPanel = (props: HistoryPanelProps) => {
  const { title, query, charts, marks, emptyText, period, setPeriod, note, children } = props;
  const { data } = query;
  const [isTable, setIsTable] = useState(false);
  if (data?.offReason)
    return (
      <Panel title={title}>
        <Empty icon={ChartNoAxesCombined} title="The metrics history is off">
          <p>{data.offReason}</p>
        </Empty>
      </Panel>
    );
  const isPreset = typeof period === 'string';
  const firstSeconds = data ? Date.parse(data.from) / 1000 : 0;
  const range = [firstSeconds, firstSeconds + (data ? data.count * data.stepSeconds : 0)] as const;
  const isEmpty = !charts.some(({ lines }) => lines.some(({ values }) => values.some((value) => value !== null)));
  const hasPeaks = charts.some(({ lines }) => lines.some(({ peaks }) => peaks));
  const select = (value: Preset | 'custom') =>
    setPeriod(value === 'custom' ? toWholeMinutes(toInterval(period, Date.now())) : value);
  return (
    <Panel
      title={title}
      note={
        data && (
          <span className="flex flex-wrap items-center gap-x-2">
            <Help
              topic="the graphs"
              text={`${formatSpan(data.stepSeconds * 1000)} resolution. ${hasPeaks ? 'Lines are averages, and shading is the maximum. ' : ''}Drag to zoom in.`}
            />
            {note}
          </span>
        )
      }
      actions={
        <>
          <Segmented label="Time range" segments={SEGMENTS} value={isPreset ? period : 'custom'} onChange={select} />
          <IconButton
            icon={isTable ? ChartNoAxesCombined : Table}
            label={isTable ? 'Show as graphs' : 'Show as tables'}
            onClick={() => setIsTable(!isTable)}
          />
        </>
      }
      flush
    >
      {!isPreset && <PeriodForm interval={period} onChange={setPeriod} />}
      {children}
      <ListState
        query={query}
        subject="The metrics"
        isEmpty={isEmpty}
        empty={
          <Empty icon={ChartNoAxesCombined} title="No data in this time range">
            <p>{emptyText}</p>
          </Empty>
        }
      >
        <div className="@container overflow-hidden last:rounded-b-xl" aria-busy={query.isPlaceholderData}>
          <div className={`-mr-px -mb-px grid grid-cols-1 *:border-r *:border-b *:border-line ${getColumns(charts)}`}>
            {charts.map((chart) => (
              <ChartFigure
                key={chart.id}
                chart={{ ...chart, isPast: !isPreset }}
                range={range}
                isTable={isTable}
                marks={marks?.marks}
                onZoom={([from, to]) => setPeriod(toWholeMinutes({ fromMs: from * 1000, toMs: to * 1000 }))}
              />
            ))}
          </div>
        </div>
      </ListState>
      {marks && data && <MarkList {...marks} />}
    </Panel>
  );
};

const getColumns = (charts: readonly Chart[]): string => (charts.length > 1 ? '@xl:grid-cols-2 @4xl:grid-cols-3' : '');

/** Lists the marks of the charts as collapsed text, newest first. */
const MarkList = ({ marks, notes }: Marks) =>
  (marks.length > 0 || notes.length > 0) && (
    <details className="border-t border-line px-4 py-1 text-xs">
      <summary className="w-fit rounded-sm py-1 text-soft select-none">Events ({marks.length})</summary>
      {marks.length > 0 && (
        <ul
          aria-label="Marked in the charts"
          // biome-ignore lint/a11y/noNoninteractiveTabindex: keyboard users must be able to scroll the list
          tabIndex={0}
          className="flex max-h-36 flex-col gap-1.5 overflow-y-auto py-1"
        >
          {marks.map(({ id, atMs, kind, text }) => (
            <li key={id} className="flex flex-wrap items-baseline gap-x-3">
              <span className={`w-24 shrink-0 ${MARK_KINDS[kind].className}`}>
                <span className="font-bold">{MARK_KINDS[kind].label.slice(0, 1)}</span>
                {MARK_KINDS[kind].label.slice(1)}
              </span>
              <span className="text-soft tabular-nums">
                <TimeText at={new Date(atMs).toISOString()} />
              </span>
              <span className="wrap-anywhere">
                <TextWithTimes text={text} />
              </span>
            </li>
          ))}
        </ul>
      )}
      {notes.length > 0 && <p className="py-1 text-faint">{notes.join(' ')}</p>}
    </details>
  );
