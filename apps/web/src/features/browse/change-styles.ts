/** The icon, label and color of each type of difference between two versions of a record. */
import type { RecordChange } from '@quorate/core/api/browse';
import { Diff, type LucideIcon, Minus, Plus } from 'lucide-react';
import type { Tone } from '../../ui/tone';

export const changeStyles = {
  added: { icon: Plus, tone: 'ok', label: 'Added' },
  removed: { icon: Minus, tone: 'critical', label: 'Removed' },
  changed: { icon: Diff, tone: 'info', label: 'Changed' },
} as const satisfies Record<RecordChange, { readonly icon: LucideIcon; readonly tone: Tone; readonly label: string }>;

/** Names one side of a comparison for use in a sentence: "the live data" or the name of a backup. */
export const formatSideName = (name: string): string => (name === 'live' ? 'the live data' : name);
