import { runWithOneQuestion } from '@quorate/client/consent-batch';
import type { AskConsent } from '@quorate/client/failover-link';
import { createIdempotencyKey } from '@quorate/client/idempotency-key';
import { type ReactNode, useEffect, useRef, useState } from 'react';
import { useClient } from '../../lib/api-context';
import { type ApiFailure, isOutcomeUnknown, toApiFailure } from '../../lib/api-failure';
import { formatCount, formatPlural } from '../../lib/format';
import { Button } from '../../ui/button';
import { Dialog } from '../../ui/dialog';
import { Notice } from '../../ui/notice';
import { ProgressBar } from '../../ui/progress-bar';
import { ActionDialog } from '../action-dialog';
import type { BulkAction } from './bulk-action';
import { runBulk } from './run-bulk';

type BulkDialogProps<Item> = {
  readonly action: BulkAction<Item>;
  readonly items: readonly Item[];
  readonly noun: string;
  readonly getKey: (item: Item) => string;
  readonly getName: (item: Item) => string;
  readonly disabledReason: string | null;
  /** Replaces the title and the list of items in the confirmation. */
  readonly preview?: { readonly title: string; readonly content: ReactNode };
  /** Fields in the confirmation. */
  readonly children?: ReactNode;
  /** Called when the action starts. `items` must not change afterward. */
  readonly onStart?: () => void;
  readonly onSettled: () => void;
  readonly onClose: () => void;
};

/** Confirms a bulk action, shows its progress, and finally lists the items that failed with their errors. */
export const BulkDialog = <Item,>(props: BulkDialogProps<Item>) => {
  const { action, items, noun, getKey, getName, disabledReason, preview, onClose } = props;
  const { phase, outcomes, start, stop } = useBulkRun(props);
  const actionLabel = `${action.verb} ${formatPlural(items.length, noun)}`;
  if (phase === 'confirming')
    return (
      <ActionDialog
        alert
        title={preview?.title ?? `${actionLabel}?`}
        name={action.word}
        verb={actionLabel}
        cancelLabel="Go back"
        icon={action.icon}
        variant={action.isHarmless ? 'primary' : 'danger'}
        disabledReason={disabledReason}
        action={start}
        onClose={onClose}
      >
        <p>{action.consequence}</p>
        {props.children}
        {preview?.content ?? (
          <ItemList label="Selected items" rows={items.map((item) => ({ key: getKey(item), name: getName(item) }))} />
        )}
      </ActionDialog>
    );
  const problems = items.flatMap((item) => {
    const failure = outcomes.get(item);
    return failure
      ? [{ key: getKey(item), name: getName(item), error: failure.message, outcome: failure.outcome }]
      : [];
  });
  const succeededCount = outcomes.size - problems.length;
  const unprocessedCount = items.length - outcomes.size;
  const summary = `${formatCount(succeededCount)} of ${formatPlural(items.length, noun)} ${action.done}`;
  const footer =
    phase === 'running' ? (
      <Button key="main" onClick={stop}>
        Stop
      </Button>
    ) : (
      [
        succeededCount < items.length && (
          <Button key="again" disabledReason={disabledReason} onClick={start}>
            Retry remaining
          </Button>
        ),
        <Button key="main" variant="primary" onClick={onClose}>
          Done
        </Button>,
      ]
    );
  return (
    <Dialog open sticky title={actionLabel} onClose={phase === 'running' ? stop : onClose} footer={footer}>
      {phase === 'running' ? (
        <>
          <ProgressBar label={actionLabel} percent={(outcomes.size / items.length) * 100} />
          <p className="text-soft tabular-nums">{summary}. Keep this page open until all items are processed.</p>
        </>
      ) : (
        <Notice tone={succeededCount === items.length ? 'ok' : 'warning'} role="alert" title={summary}>
          {unprocessedCount > 0 && <p>Stopped. Items not processed: {formatCount(unprocessedCount)}</p>}
        </Notice>
      )}
      {PROBLEM_GROUPS.map(({ outcome, label }) => {
        const rows = problems.filter((problem) => problem.outcome === outcome);
        return (
          rows.length > 0 && (
            <div key={label} className="flex flex-col gap-1">
              <h3 className="font-semibold">{label}</h3>
              <ItemList label={label} rows={rows} />
            </div>
          )
        );
      })}
    </Dialog>
  );
};

const PROBLEM_GROUPS = [
  { outcome: 'checking', label: 'Result unknown, checking…' },
  { outcome: 'unknown', label: 'Result unknown' },
  { outcome: undefined, label: 'Failed' },
] as const;

/** Shorter than for a single change, because the dialog stays open until the check ends. */
const CHECK_OUTCOME_MS = 60_000;

/**
 * Runs the action. `outcomes` maps each processed item to its error, or to null on success. Calling `start` again skips
 * the items that succeeded.
 */
const useBulkRun = <Item,>({ action, items, onStart: notifyStart, onSettled }: BulkDialogProps<Item>) => {
  const { consent } = useClient();
  const [phase, setPhase] = useState<'confirming' | 'running' | 'finished'>('confirming');
  const [outcomes, setOutcomes] = useState<ReadonlyMap<Item, ApiFailure | null>>(new Map());
  /**
   * The idempotency key of each item. A key is kept while the outcome is unknown, so that a retry cannot apply the
   * action twice.
   */
  const [keys] = useState(() => new Map<Item, string>());
  const abortController = useRef<AbortController | null>(null);
  useEffect(() => () => abortController.current?.abort(), []);
  const run = (item: Item, askConsent: AskConsent) => {
    const idempotencyKey = keys.get(item) ?? createIdempotencyKey();
    keys.set(item, idempotencyKey);
    const onStart = (error: unknown) => onEach(item, { ...toApiFailure(error), outcome: 'checking' });
    const checkOutcome = { forMs: CHECK_OUTCOME_MS, onStart };
    return action.run(item, { context: { idempotencyKey, checkOutcome, askConsent } });
  };
  const onEach = (item: Item, failure: ApiFailure | null): void => {
    if (failure !== null && !isOutcomeUnknown(failure)) keys.delete(item);
    setOutcomes((before) => new Map(before).set(item, failure));
  };
  const start = async (): Promise<void> => {
    abortController.current = new AbortController();
    notifyStart?.();
    setPhase('running');
    setOutcomes(new Map([...outcomes].filter(([, failure]) => failure === null)));
    const options = { onEach, signal: abortController.current.signal, concurrency: action.concurrency };
    await runWithOneQuestion(
      items.filter((item) => outcomes.get(item) !== null),
      {
        ask: async (question) => !options.signal.aborted && consent.ask(question),
        run: (batch, getAskConsent) => runBulk(batch, { ...options, run: (item) => run(item, getAskConsent(item)) }),
      },
    );
    setPhase('finished');
    onSettled();
  };
  return { phase, outcomes, start: () => void start(), stop: () => abortController.current?.abort() };
};

type ItemListProps = {
  readonly label: string;
  readonly rows: readonly {
    readonly key: string;
    readonly name: string;
    readonly detail?: string | undefined;
    readonly error?: string | undefined;
  }[];
};

export const ItemList = ({ label, rows }: ItemListProps) => (
  <section
    aria-label={`${label}, scrollable`}
    // biome-ignore lint/a11y/noNoninteractiveTabindex: a scrollable region must be reachable by keyboard
    tabIndex={0}
    className="max-h-56 overflow-y-auto rounded-md border border-line focus-visible:-outline-offset-2"
  >
    <ul aria-label={label} className="divide-y divide-line text-xs">
      {rows.map(({ key, name, detail, error }) => (
        <li key={key} className="px-3 py-1.5 wrap-anywhere">
          {name}
          {detail && <span className="block text-soft">{detail}</span>}
          {error && <span className="block text-critical">{error}</span>}
        </li>
      ))}
    </ul>
  </section>
);
