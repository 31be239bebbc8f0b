import type { LucideIcon } from 'lucide-react';
import type { IdempotencyOptions } from '../../lib/use-api-mutation';

/**
 * An action on several list items. It makes one API call per item, so each item has its own audit log entry and fails
 * independently.
 */
export type BulkAction<Item> = {
  /** The button label, such as "Cancel". */
  readonly verb: string;
  /** The past participle for the result summary, such as "canceled". */
  readonly done: string;
  readonly icon: LucideIcon;
  /** Describes the effect of the action in the confirmation dialog. */
  readonly consequence: string;
  /** The text that the user must type to confirm, or null if a click is enough. */
  readonly word: string | null;
  readonly isHarmless?: boolean;
  /** The maximum number of concurrent calls of `run`. The default is 4. */
  readonly concurrency?: number;
  /** Returns whether the action applies to an item. By default it applies to all items. */
  readonly appliesTo?: (item: Item) => boolean;
  readonly run: (item: Item, idempotency: IdempotencyOptions) => Promise<unknown>;
};
