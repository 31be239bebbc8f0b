// The status line at the top of every page. It shows the most important message, and the others on request.

import { ChevronDown, ChevronUp, type LucideIcon } from 'lucide-react';
import { createContext, type ReactNode, useCallback, useContext, useId, useLayoutEffect, useState } from 'react';
import { createPortal } from 'react-dom';
import { Button } from '../ui/button';
import { TONE_STYLES, type Tone } from '../ui/tone';
import { describeOtherMessages, findTopMessage, type RankedMessage, type Topic } from './rank-messages';

type Line = {
  readonly element: HTMLElement | null;
  readonly messages: readonly RankedMessage[];
  readonly isExpanded: boolean;
  readonly setIsExpanded: (isExpanded: boolean) => void;
  /** Returns a function that removes the message. */
  readonly add: (message: RankedMessage) => () => void;
};

const LineContext = createContext<Line | null>(null);

/** Renders the status line, followed by `children`. Each `StatusMessage` among the children appears in the line. */
export const WithStatusLine = ({ children }: { readonly children: ReactNode }) => {
  const [element, setElement] = useState<HTMLElement | null>(null);
  const [messages, setMessages] = useState<readonly RankedMessage[]>([]);
  const [isExpanded, setIsExpanded] = useState(false);
  const add = useCallback((message: RankedMessage) => {
    setMessages((current) => [...current, message]);
    return () => setMessages((current) => current.filter((other) => other !== message));
  }, []);
  return (
    <LineContext value={{ element, messages, isExpanded, setIsExpanded, add }}>
      <section
        ref={setElement}
        aria-label="Status messages"
        className="-mx-4 -mt-3 flex flex-col empty:hidden sm:-mx-6"
      />
      {children}
    </LineContext>
  );
};

type StatusMessageProps = {
  readonly tone: Tone;
  /** Decides, with the tone, which message is shown first. Defaults to `page`. */
  readonly topic?: Topic;
  /** Decides between messages of the same topic and tone. The lowest number is shown first. */
  readonly order?: number;
  /** Overrides the tone's default icon. */
  readonly icon?: LucideIcon;
  readonly title: ReactNode;
  /** Makes the message a live region. A screen reader announces its title even while the message is collapsed. */
  readonly role?: 'alert' | 'status';
  readonly actions?: ReactNode;
  /** Paragraphs follow the title on the same line. They are not mounted while the message is collapsed. */
  readonly children?: ReactNode;
  /** A longer explanation, which is shown only while the line is expanded. */
  readonly details?: ReactNode;
};

/** A message that concerns the whole page. It can be rendered anywhere in a page, and appears in the status line. */
export const StatusMessage = (props: StatusMessageProps) => {
  const { tone, topic = 'page', order = 0, icon, title, role, actions, children, details } = props;
  const line = useContext(LineContext);
  if (!line) throw new Error('StatusMessage must be used inside WithStatusLine');
  const { element, messages, isExpanded, setIsExpanded, add } = line;
  const id = useId();
  useLayoutEffect(() => add({ id, topic, tone, order }), [add, id, topic, tone, order]);
  if (element === null) return null;
  const isTop = findTopMessage(messages)?.id === id;
  const isShown = isTop || isExpanded;
  const style = TONE_STYLES[tone];
  const Icon = icon ?? style.icon;
  const frame = `flex items-start gap-2 border-b px-4 py-1 sm:px-6 ${style.fill} ${style.edge}`;
  return createPortal(
    <div className={isShown ? `${frame} ${isTop ? 'order-first' : ''}` : 'sr-only'}>
      <Icon aria-hidden className={`mt-1.5 size-4 shrink-0 ${style.text}`} />
      <div role={role} className={`flex min-w-0 grow items-start gap-x-3 gap-y-1 ${isExpanded ? 'flex-wrap' : ''}`}>
        <div
          className={`min-w-0 flex-1 py-1 wrap-anywhere [&>p]:mr-1 [&>p]:inline ${isExpanded ? 'basis-64' : 'max-sm:truncate max-sm:[&>:not(:first-child)]:hidden!'}`}
        >
          <span className={`mr-1.5 font-semibold ${style.text}`}>{title}</span> {isShown && children}
          {isExpanded && details && <div>{details}</div>}
        </div>
        {isShown && actions && (
          <div className={`flex shrink-0 flex-wrap items-center gap-2 ${isExpanded ? '' : 'max-sm:hidden'}`}>
            {actions}
          </div>
        )}
      </div>
      {isTop && (
        // A phone shows only the title until the line is expanded.
        <span className={messages.length > 1 || details ? '' : 'sm:hidden'}>
          <Button
            size="small"
            icon={isExpanded ? ChevronUp : ChevronDown}
            aria-expanded={isExpanded}
            onClick={() => setIsExpanded(!isExpanded)}
          >
            <span className="max-sm:sr-only">{messages.length > 1 ? describeOtherMessages(messages) : 'Details'}</span>
          </Button>
        </span>
      )}
    </div>,
    element,
  );
};
