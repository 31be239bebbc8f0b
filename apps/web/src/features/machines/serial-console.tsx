'use client';

import { inMessages, REPLAY_MS, withoutAnswers } from '@quorate/client/console-socket';
import { FitAddon } from '@xterm/addon-fit';
import { Terminal } from '@xterm/xterm';
import '@xterm/xterm/css/xterm.css';
import { useEffect, useRef } from 'react';
import { type ConsoleProps, useConsole } from './use-console';

/** A guest that prints faster than it is drawn: beyond this much that waits, the rest is left out. */
const MOST_WAITING_BYTES = 4 * 2 ** 20;
/** A window that is narrower is so only in passing, and would tear the lines apart. */
const LEAST_COLUMNS = 20;
/** In rows no higher than the font, the underscore of DejaVu Sans Mono is cut off. */
const TYPE = { fontSize: 14, lineHeight: 1.15 };
const THEME = { background: '#000000', foreground: '#e4e7eb', cursor: '#e4e7eb' };

type SerialProps = ConsoleProps & {
  readonly isReadAloud: boolean /** The guest has said something. */;
  readonly onSpeech: () => void;
};

/** The serial port of a machine, as a terminal. */
export const SerialConsole = ({ isReadAloud, onSpeech, ...props }: SerialProps) => {
  const host = useRef<HTMLDivElement>(null);
  const terminal = useRef<Terminal | null>(null);
  useEffect(() => {
    if (!host.current) return;
    const { withinPolicy, during, forget } = styledByScript();
    const fontFamily = getComputedStyle(host.current).fontFamily;
    const made = new Terminal({
      documentOverride: withinPolicy,
      fontFamily,
      ...TYPE,
      scrollback: 5_000,
      reflowCursorLine: true,
      theme: THEME,
    });
    const fit = new FitAddon();
    made.loadAddon(fit);
    const parent = host.current;
    during(() => made.open(parent));
    fit.fit();
    const observer = new ResizeObserver(() => (fit.proposeDimensions()?.cols ?? 0) >= LEAST_COLUMNS && fit.fit());
    observer.observe(host.current);
    terminal.current = made;
    return () => {
      terminal.current = null;
      observer.disconnect();
      made.dispose();
      forget();
    };
  }, []);
  useEffect(() => {
    if (terminal.current) terminal.current.options.screenReaderMode = isReadAloud;
  }, [isReadAloud]);
  useConsole(props, 'serial', (socket) =>
    terminal.current ? connect(terminal.current, socket, onSpeech) : () => undefined,
  );
  return <div ref={host} className="size-full font-mono" />;
};

const connect = (terminal: Terminal, socket: WebSocket, onSpeech: () => void): (() => void) => {
  let firstMs = 0;
  let waiting = 0;
  socket.onmessage = ({ data }: MessageEvent<ArrayBuffer>) => {
    if (firstMs === 0) {
      firstMs = performance.now();
      // It begins with the end of its log, which may be on show already.
      terminal.reset();
      onSpeech();
    }
    if (waiting > MOST_WAITING_BYTES) return;
    waiting += data.byteLength;
    terminal.write(new Uint8Array(data), () => {
      waiting -= data.byteLength;
    });
  };
  const send = (bytes: Uint8Array): void => {
    if (socket.readyState === WebSocket.OPEN) for (const message of inMessages(bytes)) socket.send(message);
  };
  const listeners = [
    terminal.onData((keys) =>
      send(new TextEncoder().encode(performance.now() - firstMs < REPLAY_MS ? withoutAnswers(keys) : keys)),
    ),
    terminal.onBinary((keys) => send(Uint8Array.from(keys, (letter) => letter.charCodeAt(0)))),
  ];
  return () => {
    socket.onmessage = null;
    for (const listener of listeners) listener.dispose();
  };
};

/** The page's policy allows neither style elements nor style attributes, and the terminal makes both. Through this document they reach the CSSOM instead. */
const styledByScript = () => {
  const sheets: CSSStyleSheet[] = [];
  const createElement = (tag: string): HTMLElement => {
    const element = Document.prototype.createElement.call(document, tag === 'style' ? 'template' : tag);
    if (tag === 'span') element.setAttribute = setAttribute;
    if (tag !== 'style') return element;
    const sheet = new CSSStyleSheet();
    sheets.push(sheet);
    document.adoptedStyleSheets = [...document.adoptedStyleSheets, sheet];
    return Object.defineProperty(element, 'textContent', { set: (rules: string) => sheet.replaceSync(rules) });
  };
  const get = (real: Document, part: string | symbol): unknown => {
    const value: unknown = part === 'createElement' ? createElement : Reflect.get(real, part);
    return typeof value === 'function' ? value.bind(real) : value;
  };
  return {
    withinPolicy: new Proxy(document, { get }),
    /** Its scroll bar asks the real document all the same (xterm.js 6.0), while it is opened. */
    during: (open: () => void): void => {
      Object.assign(document, { createElement });
      try {
        open();
      } finally {
        Reflect.deleteProperty(document, 'createElement');
      }
    },
    forget: () => {
      document.adoptedStyleSheets = document.adoptedStyleSheets.filter((sheet) => !sheets.includes(sheet));
    },
  };
};

function setAttribute(this: HTMLElement, name: string, value: string): void {
  if (name === 'style') this.style.cssText = value;
  else HTMLElement.prototype.setAttribute.call(this, name, value);
}
