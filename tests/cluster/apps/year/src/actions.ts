import type { Text } from "../gen/actions";

export function sign({ text }: Text): Text {
  return { text: `signed ${text}` };
}
