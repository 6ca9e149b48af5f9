// The build needs these functions. They never run: provider.c simulates the worker.
import type { Receipt } from "../gen";

export const think = (): Receipt => ({ id: 0 });
export const grant = think;
export const print = think;
