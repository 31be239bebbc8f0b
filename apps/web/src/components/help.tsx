import { CircleHelp } from 'lucide-react';
import { Tooltip } from '../ui/tooltip';
import { DocumentLink } from './document-link';

type HelpProps = {
  /** What the help is about. The accessible name is "About TOPIC". */
  readonly topic: string;
  /** One or two sentences for the tooltip and for screen readers. */
  readonly text?: string;
  /** The guide that the icon opens, as a path below `/docs/`. */
  readonly to?: string;
};

/** A "?" icon that replaces an explanation on the page. It shows `text` as a tooltip, links to a guide, or both. */
export const Help = ({ topic, text, to }: HelpProps) => {
  const shared = {
    'aria-label': `About ${topic}`,
    'aria-description': text,
    className:
      '-my-1 inline-grid size-6 shrink-0 place-items-center rounded-full align-middle text-faint hover:text-ink',
    children: <CircleHelp aria-hidden className="size-3.5" />,
  };
  return (
    <Tooltip text={text ?? `About ${topic}`} opensOnClick={to === undefined}>
      {to === undefined ? <button type="button" {...shared} /> : <DocumentLink to={to} {...shared} />}
    </Tooltip>
  );
};
