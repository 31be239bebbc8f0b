/** Converts between the etcd keys of other applications and the record paths under which the API shows them. */

export const FOREIGN_KIND = 'other';
const FOREIGN_PREFIX = `${FOREIGN_KIND}:`;

/** Returns the record path of a foreign key, which is a key outside of Quorate's root prefix. */
export const toForeignPath = (key: string): string => `${FOREIGN_PREFIX}${key}`;
/** Returns the etcd key of a foreign record, or null if the path belongs to Quorate. */
export const parseForeignKey = (path: string): string | null =>
  path.startsWith(FOREIGN_PREFIX) ? path.slice(FOREIGN_PREFIX.length) : null;
