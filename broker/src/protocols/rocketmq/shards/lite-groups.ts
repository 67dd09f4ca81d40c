/** Names of groups as they read one lite topic. */

const SEPARATOR = '\0'

/** The name under which a group reads one lite topic; empty: it reads the topic itself. */
export function liteGroupOf(group: string, lite: string): string {
  return lite === '' ? group : `${group}${SEPARATOR}${lite}`
}

/** The group itself. */
export function plainGroupOf(group: string): string {
  const end = group.indexOf(SEPARATOR)
  return end < 0 ? group : group.slice(0, end)
}

export function isLiteGroup(group: string): boolean {
  return group.includes(SEPARATOR)
}
