import type { Tone } from '../ui/tone';

/**
 * What a message of the status line is about, from most to least important: an outage of the cluster or the connection,
 * the result of the user's own change, the cluster's health, the replica that serves the dashboard, or the open page.
 */
const TOPICS = ['outage', 'change', 'cluster', 'serving', 'page'] as const;
export type Topic = (typeof TOPICS)[number];

const TONES: readonly Tone[] = ['critical', 'warning', 'info', 'ok', 'neutral'];

export type RankedMessage = {
  readonly id: string;
  readonly topic: Topic;
  readonly tone: Tone;
  readonly order?: number;
};

const getUrgency = ({ topic, tone }: RankedMessage): number => {
  if (topic === 'outage') return 0;
  return tone === 'critical' ? 1 : 2;
};

/**
 * Returns the most important message, or undefined if there is none. An outage comes first, because it can cause the
 * other messages. Critical messages follow. The topic, the tone and then the order decide the rest.
 */
export const findTopMessage = (messages: readonly RankedMessage[]): RankedMessage | undefined =>
  messages.toSorted(
    (a, b) =>
      getUrgency(a) - getUrgency(b) ||
      TOPICS.indexOf(a.topic) - TOPICS.indexOf(b.topic) ||
      TONES.indexOf(a.tone) - TONES.indexOf(b.tone) ||
      (a.order ?? 0) - (b.order ?? 0),
  )[0];

/** Returns the label of the button that shows the other messages. It counts the critical ones among them. */
export const describeOtherMessages = (messages: readonly RankedMessage[]): string => {
  const top = findTopMessage(messages);
  const others = messages.filter((message) => message !== top);
  const critical = others.filter(({ tone }) => tone === 'critical').length;
  return critical === 0 ? `${others.length} more` : `${others.length} more (${critical} critical)`;
};
