// Shows the changes of a plan, their progress, and the problems of a manifest.

import type { AppliedResource, FieldChange, PlannedResource } from '@quorate/core/api/manifests';
import type { Problem } from '@quorate/core/manifests/parse';
import { formatFieldPath, formatFinishedAction, toResourceKey } from '@quorate/core/manifests/plan-review';
import { listSteps } from '@quorate/core/steps/advice';
import { describeIssue } from '@quorate/core/text/validation';
import { LoaderCircle, Minus, Pencil, Plus, RefreshCw } from 'lucide-react';
import { useState } from 'react';
import { LINK_CLASSES, VmLink } from '../../components/compute-components';
import { PageLink } from '../../components/page-link';
import { TextWithTimes } from '../../components/text-with-times';
import { capitalize, capitalizeSentence, formatCount, formatPlural } from '../../lib/format';
import { pageLink } from '../../lib/page-link';
import { Button } from '../../ui/button';
import { Notice } from '../../ui/notice';
import { StatusLabel } from '../../ui/status-label';
import { WarningText } from '../../ui/warning-text';

const ACTIONS = {
  create: { tone: 'ok', icon: Plus },
  update: { tone: 'info', icon: Pencil },
  replace: { tone: 'critical', icon: RefreshCw },
  delete: { tone: 'critical', icon: Minus },
} as const;
const MAX_SHOWN = 100;

type Row = PlannedResource & Partial<Pick<AppliedResource, 'state' | 'jobId' | 'message' | 'warnings'>>;

/** Lists the resources that change, in the order of the changes. `isActive` is true while rounds are running. */
export const PlanList = ({
  resources,
  isActive,
}: {
  readonly resources: readonly Row[];
  readonly isActive: boolean;
}) => {
  const [showsAll, setShowsAll] = useState(false);
  // An unchanged resource can still wait for a job, or fail.
  const rows = resources.filter(({ action, state = 'done' }) => action !== 'none' || state !== 'done');
  if (rows.length === 0) return null;
  return (
    <>
      <ul aria-label="Changes" className="divide-y divide-line rounded-lg border border-line">
        {(showsAll ? rows : rows.slice(0, MAX_SHOWN)).map((row) => (
          <ResourceRow key={toResourceKey(row)} resource={row} isActive={isActive} />
        ))}
      </ul>
      {!showsAll && rows.length > MAX_SHOWN && (
        <Button onClick={() => setShowsAll(true)}>Show all {formatCount(rows.length)} changes</Button>
      )}
    </>
  );
};

const ResourceRow = ({ resource, isActive }: { readonly resource: Row; readonly isActive: boolean }) => {
  const { kind, name, action, changes, state, jobId, message, warnings = [] } = resource;
  const exists = kind === 'VM' && action !== 'delete' && (action === 'update' || state === 'done');
  return (
    <li className="flex flex-col gap-2 px-3 py-2.5">
      <div className="flex flex-wrap items-center gap-x-2 gap-y-1">
        {action !== 'none' && (
          <StatusLabel pill {...ACTIONS[action]}>
            {capitalize(action)}
          </StatusLabel>
        )}
        <span className="min-w-0 font-medium wrap-anywhere">
          <span className="text-soft">{kind}</span> {exists ? <VmLink name={name} /> : name}
        </span>
        {resource.destroysData && <StatusLabel tone="critical">Destroys data</StatusLabel>}
        <span className="ml-auto flex items-center gap-3 text-xs">
          {jobId !== undefined && (
            <PageLink href={pageLink('/jobs', { id: jobId })} className={LINK_CLASSES}>
              View job
            </PageLink>
          )}
          {state !== undefined && <StateLabel state={state} action={action} isActive={isActive} />}
        </span>
      </div>
      {message && state !== 'done' && <p className="text-xs text-soft wrap-anywhere">{capitalizeSentence(message)}</p>}
      {[...new Set(warnings.map((warning) => warning.message))].map((text) => (
        <WarningText key={text}>
          <TextWithTimes text={capitalizeSentence(text)} steps={listSteps(...warnings)} />
        </WarningText>
      ))}
      {changes.map((change) => (
        <FieldDiff key={formatFieldPath(change.path)} change={change} />
      ))}
    </li>
  );
};

type StateProps = Pick<AppliedResource, 'state' | 'action'> & { readonly isActive: boolean };

const StateLabel = ({ state, action, isActive }: StateProps) => {
  if (state === 'done') return <StatusLabel tone="ok">{capitalize(formatFinishedAction(action))}</StatusLabel>;
  if (state === 'failed') return <StatusLabel tone="critical">Failed</StatusLabel>;
  if (state === 'waiting') return <StatusLabel tone="neutral">{isActive ? 'Waiting' : 'Not finished'}</StatusLabel>;
  return (
    <StatusLabel tone="info" icon={LoaderCircle}>
      {isActive ? 'In progress' : 'Started'}
    </StatusLabel>
  );
};

const FieldDiff = ({ change }: { readonly change: FieldChange }) => {
  const { path, from, to, isSecret, needsRestart, destroysData } = change;
  return (
    <div className="grid gap-x-3 gap-y-0.5 text-xs wrap-anywhere sm:grid-cols-[minmax(0,2fr)_minmax(0,3fr)]">
      <div>
        <span className="font-mono leading-5">{formatFieldPath(path)}</span>
        {needsRestart && <span className="block text-warning">Requires a restart</span>}
        {destroysData && <span className="block text-critical">Destroys data</span>}
      </div>
      <div className="font-mono leading-5">
        {isSecret && <span className="px-1.5 text-soft">{destroysData ? '(secret removed)' : '(secret value)'}</span>}
        {from !== undefined && (
          <del className="block bg-critical-soft px-1.5 text-critical no-underline">− {formatValue(from)}</del>
        )}
        {to !== undefined && <ins className="block bg-ok-soft px-1.5 text-ok no-underline">+ {formatValue(to)}</ins>}
      </div>
    </div>
  );
};

/** Text has quotes only where it would otherwise be invisible. */
const formatValue = (value: unknown): string =>
  typeof value === 'string' && /^[!-~]+$/.test(value) ? value : JSON.stringify(value);

type ProblemsProps = {
  readonly title: string;
  readonly problems: readonly Problem[];
  /** Selects a line of the manifest. Lines start at 1. */
  readonly onShowLine: (line: number) => void;
};

export const ProblemList = ({ title, problems, onShowLine }: ProblemsProps) => {
  const described = problems
    .toSorted((a, b) => (a.line ?? 0) - (b.line ?? 0))
    .map(({ line, path = [], message, hint }) => {
      const text = path.length === 0 ? capitalizeSentence(message) : describeIssue(formatFieldPath(path), message);
      return [`${line} ${text}`, { line, text: text.replace(/\.?$/, '.'), hint }] as const;
    });
  const unique = [...new Map(described)];
  return (
    <Notice tone="critical" role="alert" title={title}>
      <ul className="flex flex-col gap-1.5 wrap-anywhere">
        {unique.slice(0, MAX_SHOWN).map(([key, { line, text, hint }]) => (
          <li key={key}>
            {line !== undefined && (
              <button type="button" className={`mr-2 ${LINK_CLASSES}`} onClick={() => onShowLine(line)}>
                Line {line}
              </button>
            )}
            {text} <span className="text-soft">{hint}</span>
          </li>
        ))}
      </ul>
      {unique.length > MAX_SHOWN && <p>The list omits {formatPlural(unique.length - MAX_SHOWN, 'more problem')}.</p>}
    </Notice>
  );
};
