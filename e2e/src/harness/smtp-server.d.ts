/** Declares the part of smtp-server that drills use. */
declare module 'smtp-server' {
  import type { Server } from 'node:net';
  import type { Readable } from 'node:stream';

  export class SMTPServer {
    constructor(options: {
      readonly allowInsecureAuth: boolean;
      readonly closeTimeout: number;
      readonly disabledCommands: readonly string[];
      readonly disableReverseLookup: boolean;
      readonly onAuth: (
        auth: { username: string; password: string },
        session: unknown,
        done: (error: Error | null, account?: { user: string }) => void,
      ) => void;
      readonly onData: (mail: Readable, session: unknown, done: () => void) => void;
    });
    readonly server: Server;
    close(done: () => void): void;
  }
}
