/** How a difference is told: a sign, a word and a colour. */
import type { RecordChange } from '@quorate/core/api/browse';
import { Diff, type LucideIcon, Minus, Plus } from 'lucide-react';
import type { Tone } from '../../ui/tone';

export const changeLooks = {
  added: { icon: Plus, tone: 'ok', words: 'Added' },
  removed: { icon: Minus, tone: 'critical', words: 'Removed' },
  changed: { icon: Diff, tone: 'info', words: 'Changed' },
} as const satisfies Record<RecordChange, { readonly icon: LucideIcon; readonly tone: Tone; readonly words: string }>;

/** A side of a comparison in a sentence: the name of a snapshot says when it was taken. */
export const sideWords = (name: string): string => (name === 'live' ? 'the live data' : name);
