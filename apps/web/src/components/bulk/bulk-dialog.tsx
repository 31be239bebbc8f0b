'use client';

import { createIdempotencyKey } from '@quorate/client/idempotency-key';
import { useEffect, useRef, useState } from 'react';
import { type ApiFailure, isOutcomeUnknown, readFailure } from '../../lib/api-failure';
import { formatCount, formatPlural } from '../../lib/format';
import { Button } from '../../ui/button';
import { Dialog } from '../../ui/dialog';
import { Notice } from '../../ui/notice';
import { ProgressBar } from '../../ui/progress-bar';
import { ConfirmDialog } from '../confirm-dialog';
import type { BulkAction } from './bulk-action';
import { runBulk } from './run-bulk';

type BulkDialogProps<Item> = {
  readonly action: BulkAction<Item>;
  readonly items: readonly Item[];
  readonly noun: string;
  readonly keyOf: (item: Item) => string;
  readonly nameOf: (item: Item) => string;
  readonly refusal: string | null;
  readonly onSettled: () => void;
  readonly onClose: () => void;
};

/** Asks before something is done to many, shows how far it is, and says in the end to which it was not done, and why. */
export const BulkDialog = <Item,>(props: BulkDialogProps<Item>) => {
  const { action, items, noun, keyOf, nameOf, refusal, onClose } = props;
  const { phase, outcomes, start, stop } = useBulk(props);
  const deed = `${action.verb} ${formatPlural(items.length, noun)}`;
  if (phase === 'asking')
    return (
      <ConfirmDialog
        title={`${deed}?`}
        name={action.word}
        verb={deed}
        wayOut="Go back"
        icon={action.icon}
        look={action.isHarmless ? 'primary' : 'danger'}
        refusal={refusal}
        busy={false}
        failure={null}
        what=""
        onConfirm={start}
        onClose={onClose}
      >
        <p>{action.consequence}</p>
        <Names label="Selected items" rows={items.map((item) => ({ key: keyOf(item), name: nameOf(item) }))} />
      </ConfirmDialog>
    );
  const problems = items.flatMap((item) => {
    const failure = outcomes.get(item);
    return failure ? [{ key: keyOf(item), name: nameOf(item), why: failure.message, outcome: failure.outcome }] : [];
  });
  const done = outcomes.size - problems.length;
  const untried = items.length - outcomes.size;
  const sum = `${formatCount(done)} of ${formatPlural(items.length, noun)} ${action.done}`;
  const footer =
    phase === 'running' ? (
      <Button key="main" onClick={stop}>
        Stop
      </Button>
    ) : (
      [
        done < items.length && (
          <Button key="again" disabledReason={refusal} onClick={start}>
            Retry remaining
          </Button>
        ),
        <Button key="main" look="primary" onClick={onClose}>
          Done
        </Button>,
      ]
    );
  return (
    <Dialog open sticky title={deed} onClose={phase === 'running' ? stop : onClose} footer={footer}>
      {phase === 'running' ? (
        <>
          <ProgressBar label={deed} percent={(outcomes.size / items.length) * 100} />
          <p className="text-soft tabular-nums">{sum}. Keep this page open until all items are processed.</p>
        </>
      ) : (
        <Notice tone={done === items.length ? 'ok' : 'warning'} role="alert" title={sum}>
          {untried > 0 && <p>Stopped. Items not processed: {formatCount(untried)}</p>}
        </Notice>
      )}
      {PROBLEM_GROUPS.map(({ outcome, label }) => {
        const rows = problems.filter((problem) => problem.outcome === outcome);
        return (
          rows.length > 0 && (
            <div key={label} className="flex flex-col gap-1">
              <h3 className="font-semibold">{label}</h3>
              <Names label={label} rows={rows} />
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

const useBulk = <Item,>({ action, items, onSettled }: BulkDialogProps<Item>) => {
  const [phase, setPhase] = useState<'asking' | 'running' | 'over'>('asking');
  const [outcomes, setOutcomes] = useState<ReadonlyMap<Item, ApiFailure | null>>(new Map());
  /** Kept while nobody knows what became of a call, so that its repeat happens once. */
  const [keys] = useState(() => new Map<Item, string>());
  const stopper = useRef<AbortController | null>(null);
  useEffect(() => () => stopper.current?.abort(), []);
  const run = (item: Item) => {
    const idempotencyKey = keys.get(item) ?? createIdempotencyKey();
    keys.set(item, idempotencyKey);
    const onStart = (error: unknown) => onEach(item, { ...readFailure(error), outcome: 'checking' });
    return action.run(item, { context: { idempotencyKey, checkOutcome: { forMs: CHECK_OUTCOME_MS, onStart } } });
  };
  const onEach = (item: Item, failure: ApiFailure | null): void => {
    if (failure !== null && !isOutcomeUnknown(failure)) keys.delete(item);
    setOutcomes((before) => new Map(before).set(item, failure));
  };
  const start = async (): Promise<void> => {
    stopper.current = new AbortController();
    setPhase('running');
    setOutcomes(new Map([...outcomes].filter(([, failure]) => failure === null)));
    await runBulk(
      items.filter((item) => outcomes.get(item) !== null),
      { run, onEach, signal: stopper.current.signal },
    );
    setPhase('over');
    onSettled();
  };
  return { phase, outcomes, start: () => void start(), stop: () => stopper.current?.abort() };
};

type NamesProps = {
  readonly label: string;
  readonly rows: readonly { readonly key: string; readonly name: string; readonly why?: string }[];
};

const Names = ({ label, rows }: NamesProps) => (
  // biome-ignore lint/a11y/noNoninteractiveTabindex: a region that scrolls must be reachable with the keyboard
  <section
    aria-label={`${label}, scrollable`}
    tabIndex={0}
    className="max-h-56 overflow-y-auto rounded-md border border-line focus-visible:-outline-offset-2"
  >
    <ul aria-label={label} className="divide-y divide-line text-xs">
      {rows.map(({ key, name, why }) => (
        <li key={key} className="px-3 py-1.5 wrap-anywhere">
          {name}
          {why && <span className="block text-critical">{why}</span>}
        </li>
      ))}
    </ul>
  </section>
);
