import { Duplex, type Readable, type Writable } from 'node:stream';

/** Joins two streams into one. Node.js documents this form of `Duplex.from`, but its types list only web streams. */
export const toDuplex = (pair: { readonly readable: Readable; readonly writable: Writable }): Duplex =>
  Duplex.from(pair as never);
