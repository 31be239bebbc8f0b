import { KeysPanel } from '../../features/kv/keys-panel';
import { AppFrame } from '../app-frame';

/** The Key-value store page. */
export const KeysRoute = () => <AppFrame title="Keys">{() => <KeysPanel />}</AppFrame>;
