'use client';

import { KeysPanel } from '../../features/kv/keys-panel';
import { AppFrame } from '../app-frame';

/** Keys and values of one's own. */
export const KeysRoute = () => (
  <AppFrame title="Keys and values" description="Small facts that your programs agree on, as who is the master of a database.">
    {() => <KeysPanel />}
  </AppFrame>
);
