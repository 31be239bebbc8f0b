/** What the daemon asks `quorate-install.service` to put in place. It lies where the unit looks for it at a boot, too, wherever the data of the replica are. */

import { readFileIfExists, removeFile, writeFileAtomic } from '@quorate/kit/atomic-file';
import { z } from 'zod';

const FILE = '/var/lib/quorate/install-order.json';

const OrderSchema = z.object({ archive: z.string(), attempt: z.string() });
type Order = z.infer<typeof OrderSchema>;

export const writeOrder = (order: Order): Promise<void> => writeFileAtomic(FILE, JSON.stringify(order));
export const removeOrder = (): Promise<void> => removeFile(FILE);

/** Null: there is none that can be read. */
export const readOrder = async (): Promise<Order | null> => {
  try {
    return OrderSchema.parse(JSON.parse((await readFileIfExists(FILE)) ?? 'null'));
  } catch {
    return null;
  }
};
