import { isAction } from '@quorate/core/steps/actions';
import type { Step } from '@quorate/core/steps/step-schema';
import { Fragment, type ReactNode } from 'react';
import { formatRawAmounts } from '../lib/format';
import { MEMBER_PATHS } from '../lib/page-link';
import { replaceSteps } from '../lib/replace-steps';
import { useCurrentUser } from '../lib/session/session-context';
import { getStepLink, type StepLink } from '../lib/step-links';
import { PageLink } from './page-link';
import { TimeText } from './time-text';

/** Matches an ISO 8601 time, or the output of `formatTime` in core. */
const TIME = /(\d{4}-\d{2}-\d{2}[T ]\d{2}:\d{2}:\d{2}(?:\.\d+)?(?:Z| UTC))/;

const toIso = (time: string): string => time.replace(' UTC', 'Z').replace(' ', 'T');

type TextWithTimesProps = {
  readonly text: string;
  /** The `steps` of the record that holds the text. */
  readonly steps?: readonly Step[] | undefined;
};

/** Shows text from the daemon with formatted sizes, with links in place of its steps, and with times in the user's time zone. */
export const TextWithTimes = ({ text, steps = [] }: TextWithTimesProps) => {
  const links = steps.flatMap(({ action, target }) => (isAction(action) ? [getStepLink(action, target)] : []));
  // "page of web" must not match in "page of web2".
  const longestFirst = links.toSorted((a, b) => b.name.length - a.name.length);
  return <LinkedText text={replaceSteps(text, steps)} links={longestFirst} />;
};

const LinkedText = ({ text, links }: { readonly text: string; readonly links: readonly StepLink[] }): ReactNode => {
  const link = links.find(({ name }) => text.includes(name));
  if (link === undefined) return formatTimes(text);
  const start = text.indexOf(link.name);
  return (
    <>
      <LinkedText text={text.slice(0, start)} links={links} />
      <InlineLink {...link} />
      <LinkedText text={text.slice(start + link.name.length)} links={links} />
    </>
  );
};

/** A user who cannot open the page gets plain text. */
const InlineLink = ({ name, href }: StepLink) => {
  const { role } = useCurrentUser();
  const canOpen = role !== 'member' || MEMBER_PATHS.some((path) => path === href.split('?')[0]);
  if (!canOpen) return name;
  return (
    <PageLink href={href} className="underline underline-offset-4">
      {name}
    </PageLink>
  );
};

/** Splitting by the pattern puts the times at the odd indexes. */
const formatTimes = (text: string): ReactNode =>
  text.split(TIME).map((part, index) => (
    // biome-ignore lint/suspicious/noArrayIndexKey: the parts of a sentence are identified by their position
    <Fragment key={index}>{index % 2 === 1 ? <TimeText at={toIso(part)} /> : formatRawAmounts(part)}</Fragment>
  ));
