import type { LucideIcon } from 'lucide-react';
import type { Once } from '../../lib/use-change';

/** Something that is done to many, one call each: each has its own entry in the audit log, and fails alone. */
export type BulkAction<Item> = {
  /** "Cancel", "cancelled". */
  readonly verb: string;
  readonly done: string;
  readonly icon: LucideIcon;
  /** What will happen. */
  readonly consequence: string;
  /** What has to be typed; null: a click is enough. */
  readonly word: string | null;
  readonly isHarmless?: boolean;
  /** Absent: to each. */
  readonly appliesTo?: (item: Item) => boolean;
  readonly run: (item: Item, once: Once) => Promise<unknown>;
};
